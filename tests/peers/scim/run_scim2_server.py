"""Runs scim2-server unchanged, on a port that the system chooses, and prints the port. Ends when its input ends."""

import os
import sys
import threading

from scim2_server.testserver import cli

make_server = cli.make_server


def on_any_port(host, _port, application, **options):
    server = make_server(host, 0, application, **options)
    print(server.server_port, flush=True)
    sys.stdout = open(os.devnull, "w")  # the caller reads only the port
    return server


def end_with_input():
    sys.stdin.read()
    os._exit(0)


threading.Thread(target=end_with_input, daemon=True).start()
cli.make_server = on_any_port
cli.main()
