"""Drives the admin page in Chromium through its DevTools protocol, with the keyboard alone.

browse_admin.py URL DELIVERY HOSTILE OWNER FOLDER: opens every page wide and light, narrow and dark, and saves pictures
in FOLDER. Then finds the failed delivery, reads why it failed, retries it, and waits until the open page shows its
success. Fails if a stored text ran as code or if the browser reported an error.
"""

import base64
import itertools
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

import websocket

PATIENCE = 30


class Browser:
    def __init__(self, folder):
        program = shutil.which("chromium") or shutil.which("google-chrome")
        assert program, "Chromium is missing: run scripts/install-test-peers.sh"
        switches = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"]
        switches += ["--remote-debugging-port=0", "--remote-allow-origins=*", f"--user-data-dir={folder}", "about:blank"]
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
            self.call("Input.dispatchKeyEvent", type=kind, key=key, code=key, windowsVirtualKeyCode=code, text=text if kind == "keyDown" else "")

    def tab_to(self, text):
        """Moves the focus with the Tab key to the element that ends with this text. The focus must be visible."""
        for _ in range(80):
            self.key("Tab", 9)
            if self.js("(document.activeElement.innerText || document.activeElement.value || '').trim()").endswith(text):
                assert self.js("getComputedStyle(document.activeElement).outlineStyle") != "none", f"no focus is seen on {text}"
                return
        raise AssertionError(f"no way to {text!r} by keyboard")

    def enter(self):
        self.js("window.left = true")
        self.key("Enter", 13, "\r")
        self.until("!window.left && document.readyState === 'complete'", "the next page")

    def picture(self, file):
        height = min(self.js("document.documentElement.scrollHeight"), 2400)
        clip = {"x": 0, "y": 0, "width": self.js("innerWidth"), "height": height, "scale": 1}
        data = self.call("Page.captureScreenshot", format="png", clip=clip, captureBeyondViewport=True)["data"]
        file.write_bytes(base64.b64decode(data))


def pictures(browser, pages, folder):
    for (name, url), (width, scheme) in itertools.product(pages.items(), ((1280, "light"), (360, "dark"))):
        browser.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)
        browser.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        browser.open(url)
        assert browser.js("window.hit === undefined"), f"a stored text ran on {url}"
        assert browser.js("document.querySelectorAll('main script, main img, main iframe').length") == 0, url
        wide = browser.js("document.documentElement.scrollWidth")
        assert wide <= width, f"{url} is {wide} wide at {width}"
        cut_off = browser.js("[...document.querySelectorAll('main .card')].filter(one => one.scrollWidth > one.clientWidth + 1).length")
        assert cut_off == 0, f"{cut_off} cards of {url} are too wide at {width}"
        unlabelled = browser.js("[...document.querySelectorAll('input:not([type=hidden]), select, button')].filter(one => !one.labels?.length && !one.ariaLabel && !one.textContent.trim()).length")
        assert unlabelled == 0, f"{unlabelled} inputs without a label on {url}"
        browser.picture(folder / f"{name}-{width}-{scheme}.png")


def main(url, delivery, hostile, owner, folder):
    folder = pathlib.Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        browser = Browser(profile)
        try:
            pages = {
                "overview": url,
                "list": f"{url}/deliveries",
                "delivery": f"{url}/deliveries/{delivery}",
                "hostile": f"{url}/deliveries/{hostile}?addresses=shown",
                "confirm": f"{url}/confirm?act=retry-all&status=failed",
                "holds": f"{url}/holds",
                "channel": f"{url}/channels/backchannel_logout?range=day",
                "receivers": f"{url}/receivers",
                "receiver": f"{url}/channels/backchannel_logout?owner={owner}",
                "history": f"{url}/history",
            }
            pictures(browser, pages, folder)
            browser.call("Emulation.clearDeviceMetricsOverride")
            browser.open(url)
            browser.tab_to("backchannel_logout")
            browser.enter()
            browser.tab_to(delivery[-12:])
            browser.enter()
            assert "the receiver answered 410" in browser.js("document.body.innerText")
            browser.tab_to("Retry now")
            browser.enter()
            # The page updates itself, without being loaded again.
            browser.until("document.querySelector('.why').innerText.includes('Delivered')", "it succeeded")
            browser.until("!document.body.innerText.includes('Cancel…')", "nothing is offered that can no longer be done")
            browser.picture(folder / "succeeded.png")
            complaints = [one for one in browser.complaints if "favicon" not in one]
            assert not complaints, complaints
        finally:
            browser.process.terminate()
            browser.process.wait()


main(*sys.argv[1:])
