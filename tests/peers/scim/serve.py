"""Serves a SCIM server's WSGI application, as tests/channels/scim/server.rs expects it."""

import json
import os
import sys
import threading
from socketserver import ThreadingMixIn
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server


class ThreadingServer(ThreadingMixIn, WSGIServer):
    daemon_threads = True


class QuietHandler(WSGIRequestHandler):
    def log_request(self, *_):
        pass


def serve(application, read_store):
    """Prints the port, and ends the process when its input ends. `GET /store` answers with `read_store()`."""

    def route(environment, start_response):
        if environment["PATH_INFO"] != "/store":
            return application(environment, start_response)
        start_response("200 OK", [("Content-Type", "application/json")])
        return [json.dumps(read_store()).encode()]

    server = make_server("127.0.0.1", 0, route, ThreadingServer, QuietHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(server.server_port, flush=True)

    sys.stdin.read()
    os._exit(0)
