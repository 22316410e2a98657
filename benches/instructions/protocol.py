"""The few messages of PostgreSQL's protocol that it takes to record a statement and to repeat it."""

import io
from collections.abc import Callable
from dataclasses import dataclass

# The first message of a client has no type.
STARTUP = b""
# From the client.
QUERY = b"Q"
PARSE = b"P"
BIND = b"B"
SYNC = b"S"
# From the server.
BACKEND_KEY = b"K"
DATA_ROW = b"D"
ERROR = b"E"
READY = b"Z"


@dataclass(frozen=True)
class Message:
    kind: bytes
    body: bytes

    def __bytes__(self) -> bytes:
        return self.kind + (len(self.body) + 4).to_bytes(4) + self.body


def read_message(stream: io.BufferedIOBase, *, is_startup: bool = False) -> Message:
    kind = STARTUP if is_startup else stream.read(1)
    length = stream.read(4)
    if len(length) < 4:
        raise ConnectionError("the connection has ended")
    return Message(kind, stream.read(int.from_bytes(length) - 4))


def statement_name(message: Message) -> bytes:
    """Reads it from a Parse or a Bind. In a Bind, it follows the portal's name."""
    return message.body.split(b"\0", 2)[1 if message.kind == BIND else 0]


def with_length(value: bytes) -> bytes:
    return len(value).to_bytes(4) + value


def map_parameters(bind: Message, change: Callable[[bytes], bytes]) -> Message:
    """Changes each parameter that is not null."""
    portal, name, rest = bind.body.split(b"\0", 2)
    stream = io.BytesIO(rest)
    format_count = stream.read(2)
    formats = stream.read(2 * int.from_bytes(format_count))
    parameter_count = stream.read(2)

    parameters = b""
    for _ in range(int.from_bytes(parameter_count)):
        prefix = stream.read(4)
        length = int.from_bytes(prefix, signed=True)
        parameters += prefix if length < 0 else with_length(change(stream.read(length)))

    return Message(
        BIND, b"\0".join([portal, name, format_count + formats + parameter_count + parameters + stream.read()])
    )
