"""Does support's four daily jobs on the admin page with the mouse, and checks every page with axe-core.

jobs.py URL RECEIVER AXE FOLDER: tests/program/web/page/jobs.rs makes the data. RECEIVER is a URL that accepts
everything, and AXE the script of axe-core. Each job starts at the overview and may take four clicks; a click into a
field counts too. Stopping all mail and withdrawing a newsletter may take three.
Pictures of each step, wide and narrow, go to FOLDER.
"""

import json
import pathlib
import sys

from chromium import started

MOST_CLICKS = 4
MOST_CLICKS_IN_AN_INCIDENT = 3
LOADED = "!window.left && document.readyState === 'complete'"
VIOLATIONS = """axe.run({ resultTypes: ['violations'] }).then(result => result.violations.map(
    one => `${one.id}: ${one.nodes[0].html} ${one.nodes[0].failureSummary}`))"""


class Support:
    def __init__(self, browser, url, axe, folder):
        self.browser, self.url, self.axe, self.folder = browser, url, axe, folder
        self.clicks, self.findings = 0, []

    def job(self, steps, *arguments, most=MOST_CLICKS):
        self.clicks = 0
        self.browser.open(self.url)
        steps(*arguments)
        print(f"{steps.__name__}: {self.clicks} clicks")
        assert self.clicks <= most, f"{steps.__name__} takes {self.clicks} clicks"

    def click(self, selector, text="", row=(), loads=True):
        """Clicks the only visible element that has the text, in the table row that has all texts of `row`."""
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
        self.browser.js(f"window.left = {json.dumps(loads)}")
        (x, y), self.clicks = found[0], self.clicks + 1
        for kind in ("mousePressed", "mouseReleased"):
            self.browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        self.browser.until(LOADED, f"the page behind {text or selector}")

    def type(self, text):
        """Replaces the text of the field that has the focus."""
        self.browser.until("document.activeElement.matches('input')", "a field has the focus")
        self.browser.call("Input.dispatchKeyEvent", type="keyDown", commands=["selectAll"])
        self.browser.call("Input.insertText", text=text)

    def search(self, text):
        self.click("input[type=search]", loads=False)
        self.type(text)
        self.browser.enter()

    def text(self):
        return self.browser.js("document.querySelector('main').innerText")

    def sees(self, *texts):
        seen = f"{json.dumps(texts)}.every(text => document.querySelector('main').innerText.includes(text))"
        self.browser.until(seen, f"the page shows {texts}")

    def check(self, name, with_axe=True):
        """Saves pictures of the open page, and collects what axe-core finds in it."""
        if with_axe:
            self.browser.js(f"{self.axe}; null")
        for width, scheme in ((390, "dark"), (1280, "light")):
            self.browser.look(width, scheme)
            self.browser.check_width(name)
            self.browser.picture(self.folder / f"{name}-{width}.png", 800 if width > 390 else 1600)
            if with_axe:
                self.findings += [f"{name}, {scheme}: {one}" for one in self.browser.js(VIOLATIONS)]

    def did_ada_get_her_reset_mail(self):
        self.search("Ada@Mail.example")
        self.sees("2 deliveries match")
        self.check("1-ada-1-list")
        self.click("tbody th a", row=["password reset"])
        self.sees("succeeded", "Delivered", "250", "password reset")
        self.check("1-ada-2-delivery")

    def acme_did_not_get_invoice_7(self):
        self.search("acme-bank invoice 7")
        self.sees("1 delivery matches")
        self.check("2-acme-1-list", with_axe=False)
        self.click("tbody th a", row=["failed"])
        self.sees("Acme-Bank (Production)", "the receiver answered 503", '"invoice": 7\n', "123456789012345678901")
        self.check("2-acme-2-delivery")
        self.click("button", "Retry now")
        self.sees("Delivered")

    def correct_this_endpoint(self, url):
        self.click("a", "Edit", row=["globex"])
        self.type(url)
        self.check("4-correct-1-form", with_axe=False)
        self.click("button", "Save and test")
        self.sees("accepted the test message", url)
        self.check("4-correct-2-tested")
        self.click("a", "Retry all")
        self.click("button", "Retry 12 deliveries")
        self.sees("12 of 12 retried")

    def retry_last_nights_failures(self):
        self.click(".tiles a", "Failed, last 24 hours")
        self.sees("24 deliveries match")
        self.check("3-night-1-list")
        self.click("button", "Retry all")
        self.check("3-night-2-confirm")
        self.click("button", "Retry 24 deliveries")
        self.sees("24 of 24 retried")
        self.check("3-night-3-done")

    def stop_all_mail(self):
        self.click("summary", "Stop all mail", loads=False)
        self.check("5-stop-1-question", with_axe=False)
        self.click("button", "Stop all mail")
        self.sees("All mail is stopped", "All mail is held")
        self.check("5-stop-2-holds")

    def withdraw_a_newsletter(self):
        self.sees("All mail is held")
        self.check("6-withdraw-1-overview")
        self.click("tbody th a", "Spring offers")
        self.check("6-withdraw-2-announcement")
        self.click("a", "Withdraw")
        self.sees("Spring offers")
        self.type("120")
        self.check("6-withdraw-3-confirm", with_axe=False)
        self.click("button", "Cancel 120 deliveries")
        self.sees("120 of 120 cancelled")

    def release_all_mail(self):
        self.click("button", "Release all mail")
        self.sees("Mail is sent again")
        assert "All mail is held" not in self.text()

    def page_without_its_login_says_since_when(self):
        def update(headers):
            self.browser.call("Network.setExtraHTTPHeaders", headers=headers)
            self.browser.js("document.dispatchEvent(new Event('visibilitychange'))")

        self.browser.open(f"{self.url}/channels/scim")
        self.sees("Nothing is wrong now")
        # Without credentials, serve does not know a visitor who comes through a proxy.
        update({"X-Forwarded-For": "192.0.2.1"})
        self.sees("You are no longer signed in", "has not been updated since 20", "Nothing was wrong at 20")
        assert "Nothing is wrong now" not in self.text()
        self.check("7-lost-login")
        update({})
        self.sees("Nothing is wrong now")
        assert "signed in" not in self.text()

    def overview_fits_the_screen(self):
        self.browser.open(self.url)
        self.check("0-overview", with_axe=False)
        lowest = "document.querySelector('.alarm > table').getBoundingClientRect().bottom"
        chart = "document.querySelector('.chart').getBoundingClientRect().bottom"
        assert self.browser.js(f"Math.max({lowest}, {chart})") <= 800, "the chart and the problems fit the screen"
        names = self.browser.js("[...document.querySelectorAll('.alarm > table .name')].map(one => one.innerText)")
        assert names[:2] == ["initech (Billing)", "globex (Orders)"] and len(set(names)) == len(names) == 6, names
        self.unfold()
        self.check("overview-unfolded")

    def unfold(self):
        self.browser.js("document.querySelectorAll('main details:not([name])').forEach(one => { one.open = true })")

    def other_pages(self):
        paths = ["holds", "history", "channels/email", "receivers?q=shop-29", "nowhere"]
        for path in paths + [f"receivers/{noun}" for noun in ("client", "stream", "destination", "endpoint")]:
            self.browser.open(f"{self.url}/{path}")
            self.unfold()
            self.check(path.split("?")[0].replace("/", "-"), with_axe=not path.endswith("endpoint"))
        self.type("https://hooks.hooli.example/in")
        self.browser.enter()
        self.sees("Nothing was saved", "must not be empty")
        self.unfold()
        self.check("mistake")
        self.type("hooli")
        self.browser.enter()
        self.sees("whsec_")
        self.check("secret")
        self.browser.js("window.left = true; location.reload()")
        self.browser.until(LOADED, "the reload")
        assert "hooli" in self.text() and "whsec_" not in self.text(), "a reload shows the endpoint, and no secret"
        self.click("a", "Edit")
        self.unfold()
        self.check("edit-unfolded")


def main(url, receiver, axe, folder):
    folder = pathlib.Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    with started() as browser:
        browser.look(1280, "light")
        support = Support(browser, url, pathlib.Path(axe).read_text(encoding="utf-8"), folder)
        support.overview_fits_the_screen()
        support.job(support.did_ada_get_her_reset_mail)
        support.job(support.acme_did_not_get_invoice_7)
        support.job(support.correct_this_endpoint, receiver)
        support.job(support.retry_last_nights_failures)
        for steps in (support.stop_all_mail, support.withdraw_a_newsletter, support.release_all_mail):
            support.job(steps, most=MOST_CLICKS_IN_AN_INCIDENT)
        support.page_without_its_login_says_since_when()
        support.other_pages()
        assert not support.findings, "\n".join(support.findings)


main(*sys.argv[1:])
