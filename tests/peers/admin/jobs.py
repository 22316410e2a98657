"""Does support's four daily jobs on the admin page with the mouse, and checks every page with axe-core.

jobs.py URL RECEIVER AXE FOLDER: tests/program/web/admin/jobs.rs makes the data. RECEIVER is a URL that accepts
everything, and AXE the script of axe-core. Each job starts at the overview and may take four clicks; a click into a
field counts too. Stopping all mail and withdrawing a newsletter may take three.
Pictures of each step, wide and narrow, go to FOLDER.
"""

import json
import pathlib
import sys
from urllib.parse import quote

from chromium import started
from visitor import Visitor

MOST_CLICKS = 4
MOST_CLICKS_IN_AN_INCIDENT = 3
VIOLATIONS = """axe.run({ resultTypes: ['violations'] }).then(result => result.violations.map(
    one => `${one.id}: ${one.nodes[0].html} ${one.nodes[0].failureSummary}`))"""


class Support(Visitor):
    def __init__(self, browser, url, axe, folder):
        super().__init__(browser, url)
        self.axe, self.folder, self.findings = axe, folder, []

    def job(self, steps, *arguments, most=MOST_CLICKS):
        self.clicks = 0
        self.browser.open(self.url)
        steps(*arguments)
        print(f"{steps.__name__}: {self.clicks} clicks")
        assert self.clicks <= most, f"{steps.__name__} takes {self.clicks} clicks"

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
        self.sees("succeeded", "The mail relay has accepted it", "250", "password reset")
        self.check("1-ada-2-delivery")

    def acme_did_not_get_invoice_7(self):
        self.search("acme-bank invoice 7")
        self.sees("1 delivery matches")
        self.check("2-acme-1-list", with_axe=False)
        self.click("tbody th a", row=["failed"])
        self.sees("Acme-Bank (Production)", "503", '"invoice": 7\n', "123456789012345678901")
        self.check("2-acme-2-delivery")
        self.click("button", "Retry now")
        self.sees("It was delivered")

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

    def narrow_the_list(self):
        self.search("error:503 customer:initech")
        self.sees("35 deliveries match")
        self.check("list-two-filters", with_axe=False)
        self.click("[aria-label='Remove the filter customer']")
        self.sees("148 deliveries match")

    def retry_last_nights_failures(self):
        self.search("status:failed since:24h")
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
        buttons = "[...document.querySelectorAll('[value^=release-]')].filter(one => one.checkVisibility()).length"
        assert self.browser.js(buttons) == 0, "a second click cannot release the mail"
        self.check("5-stop-2-holds")

    def withdraw_a_newsletter(self):
        self.sees("All mail is held")
        self.check("6-withdraw-1-overview")
        self.click(".announcement a", "Spring offers")
        self.check("6-withdraw-2-announcement")
        self.click("a", "Withdraw")
        self.sees("Spring offers")
        self.type("120")
        self.check("6-withdraw-3-confirm", with_axe=False)
        self.click("button", "Cancel 120 deliveries")
        self.sees("120 of 120 cancelled")

    def release_all_mail(self):
        self.click("summary", "Release all mail", loads=False)
        self.check("6-release-1-question")
        self.click("button", "Release all mail")
        self.sees("Mail is sent again")
        assert "All mail is held" not in self.text()

    def rows_begin_in_the_upper_half(self):
        """Mail is held, and the text has two meanings."""
        filters = "channel:webhook error:timeout since:30d until:1m age:1h event_type:order.*"
        self.browser.open(f"{self.url}/deliveries?q={quote('shop-1 ' + filters)}")
        self.sees("All mail is held", "It may also mean", "customer: shop-1")
        self.check("list-filters")
        top = self.browser.js("document.querySelector('tr[data-row]').getBoundingClientRect().top")
        print(f"the rows begin at {top:.0f}")
        assert top < 400, f"the rows begin at {top}"
        self.click("summary", "Filters", loads=False)
        self.check("list-help")

    def list_marks_its_changes(self):
        self.browser.open(f"{self.url}/deliveries?status=pending&customer=initech")
        first, second = self.browser.js("[...document.querySelectorAll('[data-row]')].map(row => row.dataset.row)")[:2]
        self.browser.js("window.box = document.querySelectorAll('td.pick input')[1]; box.click(); box.focus()")
        self.elsewhere(f"/deliveries/{first}/cancel")
        self.sees("1 row no longer matches", "34 deliveries match")
        row = self.browser.js("document.querySelector('[data-row]').innerText")
        assert "cancelled" in row and "Left the list" in row, row
        assert self.browser.js("box.checked && document.activeElement === box")
        self.check("list-changed")
        self.browser.open(f"{self.url}/deliveries?status=cancelled&customer=initech")
        self.elsewhere(f"/deliveries/{second}/cancel")
        self.sees("Some deliveries are new", "2 deliveries match")
        self.browser.open(f"{self.url}/deliveries?status=cancelled&customer=umbrella")
        self.sees("No deliveries match")
        pending = json.dumps(f"{self.url}/deliveries?status=pending&customer=umbrella")
        other = self.browser.js(f"fetch({pending}).then(page => page.text())").split('data-row="')[1][:36]
        self.elsewhere(f"/deliveries/{other}/cancel")
        self.sees("1 delivery matches")

    def overview_updates_around_the_visitor(self):
        self.browser.open(self.url)
        self.click("#further > summary", loads=False)
        self.browser.js("window.link = [...document.querySelectorAll('#further .name')].at(-1); link.focus()")
        self.elsewhere("/channels/scim", act="hold")
        self.browser.until("document.querySelector('.wrong').innerText.includes('scim')", "the hold is shown")
        assert self.browser.js("further.open && document.activeElement.href === link.href")

        self.browser.js("getSelection().selectAllChildren(document.querySelector('.wrong strong'))")
        self.elsewhere("/channels/scim", act="release")
        self.sees("The marked part has not been updated since 20")
        assert self.browser.js("document.querySelector('.partly').getBoundingClientRect().bottom <= innerHeight")
        self.check("7-selection")
        self.browser.js("getSelection().removeAllRanges()")
        self.update()
        self.browser.until("!document.querySelector('.partly, .behind')", "the part is updated")
        assert "scim" not in self.browser.js("document.querySelector('.wrong').innerText")

        headline = "The last e-mail was accepted"
        self.sees(headline)
        self.click("button", "Pause updates", loads=False)
        self.sees("It is unknown whether resets and logouts are being delivered")
        assert headline not in self.text()
        self.check("7-paused")
        self.click("button", "Resume updates", loads=False)
        self.sees(headline)

    def page_without_its_login_says_since_when(self):
        def update(headers):
            self.browser.call("Network.setExtraHTTPHeaders", headers=headers)
            self.update()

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
        self.check("0-overview")
        bottom = "document.querySelector('.channels').getBoundingClientRect().bottom"
        assert self.browser.js(bottom) <= 800, "the channels fit the screen"
        names = self.browser.js("[...document.querySelectorAll('[data-live=wrong] .name')].map(one => one.textContent)")
        assert names[:2] == ["initech (Billing)", "globex (Orders)"] and len(set(names)) == len(names), names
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
        self.click("a", "Done")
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
        support.overview_updates_around_the_visitor()
        support.job(support.narrow_the_list)
        support.job(support.did_ada_get_her_reset_mail)
        support.job(support.acme_did_not_get_invoice_7)
        support.job(support.correct_this_endpoint, receiver)
        support.job(support.retry_last_nights_failures)
        support.job(support.stop_all_mail, most=MOST_CLICKS_IN_AN_INCIDENT)
        support.rows_begin_in_the_upper_half()
        support.list_marks_its_changes()
        for steps in (support.withdraw_a_newsletter, support.release_all_mail):
            support.job(steps, most=MOST_CLICKS_IN_AN_INCIDENT)
        support.page_without_its_login_says_since_when()
        support.other_pages()
        assert not support.findings, "\n".join(support.findings)


main(*sys.argv[1:])
