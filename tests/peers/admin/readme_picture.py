"""Takes the README's picture: the live demo's overview after a restart, while a receiver is down.

usage: readme_picture.py PROGRAM FILE
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import chromium

SHOWS_BOTH_FAULTS = r"/\d\d webhooks are waiting.*has restarted it/s.test(document.body.innerText)"
CONTENT_HEIGHT = "Math.ceil(document.querySelector('.desk').getBoundingClientRect().bottom)"


def take_picture(url: str, file: Path) -> None:
    with chromium.started() as browser:
        browser.look(1280, "light")
        browser.open(url)
        browser.until(SHOWS_BOTH_FAULTS, "a restart and a backlog")
        # The footer names the release, and would outdate the picture.
        browser.picture(file, browser.js(CONTENT_HEIGHT))


def main(program: str, file: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        # Under root, the demo's PostgreSQL runs as another user.
        os.chmod(folder, 0o755)
        command = [program, "demo", "--live", "--listen", "127.0.0.1:0", "--data", f"{folder}/data"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as demo:
            try:
                assert demo.stdout
                url = next((found for line in demo.stdout if (found := re.search(r"http://\S+", line))), None)
                assert url, "the demo has not started"
                take_picture(url[0], file)
            finally:
                demo.terminate()


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
