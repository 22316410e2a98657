"""Sends one mail with a provider's official SDK to a server on this machine, and answers with the request.

Each line of the input is a task in JSON. tests/program/channels/mail/relays/api/sdks.rs sends the same mail.
"""

import json
import os
import subprocess
import sys
import threading
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import botocore.session
import resend
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from mailgun import Client

TO = "ada@rcpt.example"
requests = []


class Recorder(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        headers = {name.lower(): value for name, value in self.headers.items()}
        requests.append({"request": f"POST {self.path}", "headers": headers, "body": body})
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(b'{"id": "1"}')


def send_by_resend(task, host):
    logo = {"filename": "logo.png", "content": b64encode(b"PNG").decode(), "content_type": "image/png"}
    invoice = {"filename": "März.pdf", "content": b64encode(b"%PDF").decode(), "content_type": "application/pdf"}
    mail = {
        "from": '"Mühle, Inc." <post@mill.example>',
        "to": [TO],
        "reply_to": ["Help <help@mill.example>"],
        "subject": "Grüße",
        "text": "One\r\nTwo",
        "html": '<img src="cid:logo">',
        "headers": {"Message-ID": task["message_id"], "Auto-Submitted": "auto-generated"},
        "attachments": [logo | {"content_id": "logo"}, invoice],
    }
    # This SDK sends any dictionary, so its types must judge the names.
    assert mail.keys() <= resend.Emails.SendParams.__annotations__.keys()
    assert mail["attachments"][0].keys() <= resend.Attachment.__annotations__.keys()
    resend.api_key = task["key"]
    resend.api_url = f"http://{host}"
    resend.Emails.send(mail, {"idempotency_key": task["idempotency_key"]})


def send_by_postmark(task, host):
    command = ["node", Path(__file__).with_name("postmark.cjs"), host, task["key"], task["message_id"]]
    subprocess.run(command, env=os.environ | {"NODE_PATH": f"{sys.prefix}/node_modules"}, check=True, timeout=60)


def send_by_ses(task, host):
    keys = {"aws_access_key_id": "KEYID", "aws_secret_access_key": task["key"]}
    client = botocore.session.get_session().create_client("sesv2", "eu-west-1", endpoint_url=f"http://{host}", **keys)
    client.send_email(
        Destination={"ToAddresses": [TO]},
        Content={"Raw": {"Data": task["mime"].encode()}},
        FeedbackForwardingEmailAddress="bounces@mill.example",
        ConfigurationOverrides={"Tracking": {"ClickTrackingEnabled": "DISABLED"}},
    )


def send_by_mailgun(task, host):
    with Client(auth=("api", task["key"]), api_url=f"http://{host}") as client:
        files = {"message": ("message.mime", task["mime"].encode())}
        client.mimemessage.create(domain="mg.mill.example", data={"to": TO, "o:tracking-clicks": "no"}, files=files)


def sign(task):
    """The header Authorization that botocore gives a request, at the request's own time."""
    url = f"https://{task['headers']['host']}{task['path']}"
    request = AWSRequest(task["method"], url, task["headers"], task["body"].encode())
    request.context["timestamp"] = task["headers"]["x-amz-date"]
    signer = SigV4Auth(Credentials("KEYID", task["key"]), "ses", "eu-west-1")
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    return signer._inject_signature_to_request(request, signature).headers["Authorization"]


def main():
    # Nothing may leave this machine.
    os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "no_proxy": "*", "NO_PROXY": "*"}
    server = HTTPServer(("127.0.0.1", 0), Recorder)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    senders = {"resend": send_by_resend, "postmark": send_by_postmark, "ses": send_by_ses, "mailgun": send_by_mailgun}
    for task in map(json.loads, sys.stdin):
        if task["task"] == "sign":
            answer = sign(task)
        else:
            senders[task["task"]](task, f"127.0.0.1:{server.server_port}")
            answer = requests.pop()
        print(json.dumps(answer), flush=True)


main()
