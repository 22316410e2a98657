"""Uses the admin page with the mouse, as a person does."""

import json
from collections.abc import Sequence

from chromium import Browser

LOADED = "!window.left && document.readyState === 'complete'"


class Visitor:
    def __init__(self, browser: Browser, url: str) -> None:
        self.browser, self.url, self.clicks = browser, url, 0

    def find(self, selector: str, text: str = "", row: Sequence[str] = ()) -> list[float]:
        """The middle of the only visible element that has the text, in the table row that has all texts of `row`."""
        found = self.browser.js(f"""
            [...document.querySelectorAll({json.dumps(selector)})]
              .filter(one => one.checkVisibility() && one.innerText.includes({json.dumps(text)})
                             && {json.dumps(row)}.every(text => one.closest('tr')?.innerText.includes(text)))
              .map(one => {{
                one.scrollIntoView({{ block: 'nearest' }});
                const box = one.getClientRects()[0];
                return [box.x + box.width / 2, box.y + box.height / 2];
              }})""")
        assert len(found) == 1, f"{len(found)} of {selector} with {text!r} and {row} in: {self.text()}"
        return found[0]

    def press(self, point: list[float], count: int = 1) -> None:
        x, y = point
        for kind in ("mousePressed", "mouseReleased"):
            self.browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=count)

    def click(self, selector: str, text: str = "", row: Sequence[str] = (), loads: bool = True) -> None:
        point = self.find(selector, text, row)
        self.browser.js(f"window.left = {json.dumps(loads)}")
        self.clicks += 1
        self.press(point)
        self.browser.until(LOADED, f"the page behind {text or selector}")

    def type(self, text: str) -> None:
        """Replaces the text of the field that has the focus."""
        self.browser.until("document.activeElement.matches('input')", "a field has the focus")
        self.browser.call("Input.dispatchKeyEvent", type="keyDown", commands=["selectAll"])
        self.browser.call("Input.insertText", text=text)

    def search(self, text: str) -> None:
        self.click("input[type=search]", loads=False)
        self.type(text)
        self.browser.enter()

    def text(self) -> str:
        return self.browser.js("document.querySelector('main').innerText")

    def sees(self, *texts: str) -> None:
        seen = f"{json.dumps(texts)}.every(text => document.querySelector('main').innerText.includes(text))"
        self.browser.until(seen, f"the page shows {texts}")

    def update(self) -> None:
        self.browser.js("document.dispatchEvent(new Event('visibilitychange'))")

    def elsewhere(self, path: str, **fields: str) -> None:
        """Sends a form as another operator would, and lets the open page update itself."""
        form = f"{{ token: document.querySelector('[name=token]').value, ...{json.dumps(fields)} }}"
        post = f"fetch({json.dumps(self.url + path)}, {{ method: 'POST', body: new URLSearchParams({form}) }})"
        assert self.browser.js(f"{post}.then(answer => answer.ok)"), path
        self.update()
