"""Drives Chromium through its DevTools protocol."""

import base64
import contextlib
import itertools
import json
import re
import shutil
import subprocess
import tempfile
import time
import urllib.request

import websocket

PATIENCE = 60


class Browser:
    def __init__(self, folder):
        program = shutil.which("chromium") or shutil.which("google-chrome")
        assert program, "Chromium is missing: run scripts/install/test-peers.sh"
        switches = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"]
        switches += ["--disable-background-networking", "--disable-component-update", "--disable-sync"]
        switches += [
            "--remote-debugging-port=0",
            "--remote-allow-origins=*",
            f"--user-data-dir={folder}",
            "about:blank",
        ]
        self.process = subprocess.Popen([program, *switches], stderr=subprocess.PIPE, text=True)
        for line in self.process.stderr:
            found = re.search(r"ws://([^/]+)/", line)
            if found:
                break
        # Keep reading, so that Chromium never blocks on a full pipe.
        subprocess.Popen(["cat"], stdin=self.process.stderr, stdout=subprocess.DEVNULL)
        page, deadline = None, time.monotonic() + PATIENCE
        while not page:
            assert time.monotonic() < deadline, "Chromium opens no tab"
            with urllib.request.urlopen(f"http://{found[1]}/json/list") as pages:
                page = next((one for one in json.load(pages) if one["type"] == "page"), None)
        self.socket = websocket.create_connection(page["webSocketDebuggerUrl"], timeout=PATIENCE)
        self.numbers = itertools.count(1)
        self.complaints = []
        self.posts = 0
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")

    def call(self, method, **parameters):
        number = next(self.numbers)
        self.socket.send(json.dumps({"id": number, "method": method, "params": parameters}))
        while True:
            message = json.loads(self.socket.recv())
            if message.get("method") == "Runtime.exceptionThrown":
                self.complaints.append(json.dumps(message["params"])[:500])
            if message.get("method") == "Log.entryAdded" and message["params"]["entry"]["level"] == "error":
                self.complaints.append(message["params"]["entry"]["text"])
            if message.get("method") == "Network.requestWillBeSent":
                self.posts += message["params"]["request"]["method"] == "POST"
            if message.get("id") == number:
                assert "error" not in message, message
                return message["result"]

    def js(self, expression):
        done = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in done, done
        return done["result"].get("value")

    def until(self, expression, what):
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            try:
                if self.js(expression):
                    return
            except AssertionError:
                pass  # between two pages
            time.sleep(0.05)
        raise AssertionError(f"not in time: {what}: {self.js('document.body.innerText')}")

    def open(self, url):
        self.js("window.left = true")
        self.call("Page.navigate", url=url)
        self.until("!window.left && document.readyState === 'complete'", url)

    def key(self, key, code, text=""):
        for kind in ("keyDown", "keyUp"):
            self.call(
                "Input.dispatchKeyEvent",
                type=kind,
                key=key,
                code=key,
                windowsVirtualKeyCode=code,
                text=text if kind == "keyDown" else "",
            )

    def tab_to(self, text):
        """Moves the focus with the Tab key to the element that ends with this text. The focus must be seen."""
        for _ in range(80):
            self.key("Tab", 9)
            if self.js("(document.activeElement.innerText || document.activeElement.value || '').trim()").endswith(
                text
            ):
                assert self.js("getComputedStyle(document.activeElement).outlineStyle") != "none", (
                    f"no focus is seen on {text}"
                )
                return
        raise AssertionError(f"no way to {text!r} by keyboard")

    def enter(self):
        self.js("window.left = true")
        self.key("Enter", 13, "\r")
        self.until("!window.left && document.readyState === 'complete'", "the next page")

    def look(self, width, scheme):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def check_width(self, page):
        """Nothing needs sideways scrolling, and no card cuts its content off."""
        wide, width = self.js("[document.documentElement.scrollWidth, innerWidth]")
        assert wide <= width, f"{page} is {wide} wide at {width}"
        cards = "[...document.querySelectorAll('main .card')]"
        cut_off = self.js(f"{cards}.filter(one => one.scrollWidth > one.clientWidth + 1).length")
        assert cut_off == 0, f"{cut_off} cards of {page} are too wide at {width}"

    def picture(self, file, highest=2400):
        # The picture shows fixed elements where the window is.
        self.js("scrollTo(0, 0)")
        height = min(self.js("document.documentElement.scrollHeight"), highest)
        clip = {"x": 0, "y": 0, "width": self.js("innerWidth"), "height": height, "scale": 1}
        data = self.call("Page.captureScreenshot", format="png", clip=clip, captureBeyondViewport=True)["data"]
        file.write_bytes(base64.b64decode(data))


@contextlib.contextmanager
def started():
    """A browser with a new profile."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        browser = Browser(profile)
        try:
            yield browser
        finally:
            browser.process.terminate()
            browser.process.wait()
