"""Sends the requests of a job to `serve`."""

import http.client
import json
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

from growth import Growth
from installation import Installation
from meter import OWN, TIMEOUT_SECONDS

ADD_ACTION = f"""
    insert {OWN} into postrider.events (id, kind, payload, is_act)
    values (postrider.new_id(), 'owner_released', '{{"by": "ops", "channel": "webhook", "owner": "nobody"}}', true)"""


@dataclass(frozen=True)
class Response:
    text: str
    location: str

    def json(self) -> Any:
        return json.loads(self.text)


@dataclass
class Client:
    here: Installation
    authorization: str = ""
    # Sets its jobs apart from the same requests of another client.
    label: str = ""
    cookies: dict[str, str] = field(default_factory=dict)

    def get(self, path: str, growth: Growth = Growth.FLAT) -> Response:
        # The first request opens connections. An action then ends its report, which the second would otherwise share.
        self.request(f"GET {path}")
        self.here.session.run(ADD_ACTION)
        return self.count(f"GET {path}", growth=growth)

    def post_form(self, path: str, /, **fields: str) -> Response:
        name = f"POST {path} {fields.get('act', '')}".rstrip()
        with self.here.meter.counting(name):
            return self.request(f"POST {path}", urlencode(fields), "application/x-www-form-urlencoded")

    def count(self, line: str, body: object = None, growth: Growth = Growth.FLAT) -> Response:
        with self.here.meter.counting(f"{line} {self.label}".rstrip(), growth):
            return self.request(line, None if body is None else json.dumps(body))

    def request(self, line: str, body: str | None = None, content_type: str = "application/json") -> Response:
        """`line` has the method, the path, and perhaps a remark."""
        method, path, *_ = line.format_map(self.here.values).split()
        headers = {
            "authorization": self.authorization,
            "content-type": content_type if body else "",
            "cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items()),
        }

        with closing(http.client.HTTPConnection(self.here.values["listen"], timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, path, body, {name: value for name, value in headers.items() if value})
            response = connection.getresponse()
            text = response.read().decode()

        location = response.headers.get("location", "")
        if response.status >= 400 or "/login?" in location:
            raise SystemExit(f"{line} has got {response.status} {location}: {text[-2000:]}")
        for cookie in response.headers.get_all("set-cookie", []):
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value
        return Response(text, location)
