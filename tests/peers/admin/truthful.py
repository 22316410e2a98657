"""Checks that the admin page does nothing twice, and says only what is true now.

truthful.py URL SCENARIO [ARGUMENT ...]: tests/program/web/admin/browser.rs makes the data of each scenario, and
tests/program/serve/dev.rs that of the inbox.
"""

import json
import re
import sys
import time
from collections.abc import Callable

from chromium import PATIENCE, started
from visitor import LOADED, Visitor


class Operator(Visitor):
    def open(self, path: str) -> None:
        self.browser.open(self.url + path)

    def reload(self) -> None:
        """This also sends the form again that the page answers."""
        self.browser.js("window.left = true")
        self.browser.call("Page.reload")
        self.browser.until(LOADED, "the reload")

    def fill(self, **fields: str) -> None:
        for name, text in fields.items():
            self.click(f"input[name={name}]", loads=False)
            self.type(text)

    def lacks(self, *texts: str) -> None:
        gone = f"!{json.dumps(texts)}.some(text => document.querySelector('main').innerText.includes(text))"
        self.browser.until(gone, f"the page shows none of {texts}")

    def wait_for(self, condition: Callable[[], bool], what: str) -> None:
        """Runs no script in the page, because a page that is being left does not answer."""
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert time.monotonic() < deadline, f"not in time: {what}"
            self.browser.call("Browser.getVersion")

    def double_click(self, text: str) -> None:
        """Two single clicks, because the page's script drops a second click that the browser counts as such."""
        point, before = self.find("button", text), self.browser.posts
        self.browser.js("window.left = true")
        self.press(point)
        self.wait_for(lambda: self.browser.posts == before + 1, "the first request")
        self.press(point)
        self.wait_for(lambda: self.browser.posts == before + 2, "the second request")
        self.browser.until(LOADED, f"the page behind {text}")

    def secret_survives_a_reload(self) -> str:
        self.sees("whsec_")
        secret = self.browser.js("document.querySelector('.secret').textContent")
        self.reload()
        self.sees(secret)
        return secret

    def repeats(self, delivery: str) -> None:
        self.open(f"/deliveries/{delivery}")
        self.click("summary", "Send again", loads=False)
        self.browser.key("Escape", 27)
        assert self.browser.js("!document.querySelector('details[open]') && document.activeElement.matches('summary')")

        # An update must neither give the open question another id, nor call it out of date.
        self.click("summary", "Send again", loads=False)
        form_id = "document.querySelector('.ask [name=form_id]').value"
        before = self.browser.js(form_id)
        self.browser.js("document.querySelector('[data-live=why]').replaceChildren()")
        self.update()
        self.sees("It was delivered")
        assert self.browser.js(form_id) == before and "has not been updated" not in self.text()
        self.double_click("Send a copy")
        self.sees("This is the copy")

        self.open("/receivers/endpoint")
        self.fill(url="https://hooks.hooli.example/in", customer="hooli")
        self.double_click("Add the endpoint")
        first = self.secret_survives_a_reload()
        self.click("a", "Done")
        self.click("summary", "Rotate the secret", loads=False)
        self.click("button", "Rotate")
        assert self.secret_survives_a_reload() != first

    def holds_and_plans(self) -> None:
        self.retry_at_a_held_endpoint()
        self.retry_cancelled_deliveries()
        self.search_after_showing_addresses()
        self.confirmation_ends_with_its_hold()
        self.stop_mail_again_after_going_back()
        self.hold_a_person()

    def retry_at_a_held_endpoint(self) -> None:
        self.open("/deliveries")
        self.search("acme")
        self.click("button", "Retry all")
        self.sees("Held: 3.", "wait until it ends")
        self.click("button", "Retry 3 deliveries")
        self.sees("3 of 3 retried", "A hold covered 3 of them")

    def retry_cancelled_deliveries(self) -> None:
        self.open("/deliveries")
        self.search("globex")
        self.click("button", "Retry all")
        self.click("a", "Retry the cancelled ones")
        self.sees("Retry 2 deliveries?")

    def search_after_showing_addresses(self) -> None:
        self.open("/deliveries")
        self.search("carl@rcpt.example")
        self.click("a", "Show addresses")
        self.search("globex")
        self.sees("2 deliveries match")

    def confirmation_ends_with_its_hold(self) -> None:
        self.open("/holds")
        self.click("summary", "Stop all mail", loads=False)
        self.click("button", "Stop all mail")
        self.sees("All mail is stopped")
        self.elsewhere("/holds", act="release-mail")
        self.lacks("All mail is stopped")
        self.reload()
        self.lacks("All mail is stopped")

    def stop_mail_again_after_going_back(self) -> None:
        self.open("/holds")
        self.click("summary", "Stop all mail", loads=False)
        self.browser.js("window.sent = 0; document.addEventListener('submit', () => window.sent++)")
        self.press(self.find("button", "Stop all mail"), count=2)
        assert self.browser.js("window.sent") == 0, "the second click of a double click on the page before"

        self.click("button", "Stop all mail")
        self.elsewhere("/holds", act="release-mail")
        self.browser.js("history.back()")
        self.browser.until("!location.search && document.readyState === 'complete'", "the page before")
        self.browser.js("document.querySelector('[value=hold-mail]').closest('details').open = true")
        self.click("button", "Stop all mail")
        self.sees("All mail is stopped")
        self.elsewhere("/holds", act="release-mail")

    def hold_a_person(self) -> None:
        self.open("/holds")
        self.fill(owner="carl@rcpt.example")
        self.click("button", "Hold", loads=False)
        assert self.browser.js("document.activeElement.matches('select:invalid')"), "the form asks for the channel"
        self.browser.js("document.activeElement.value = 'email'")
        self.click("button", "Hold")
        self.sees("The hold has begun", "…@rcpt.example")
        self.click("a", "Show addresses")
        self.sees("carl@rcpt.example")
        self.open("/history")
        self.click("a", "Show addresses")
        self.sees("carl@rcpt.example")

    def endpoint(self, owner: str, url_of_the_other: str, url_without_tls: str) -> None:
        self.open(f"/receivers/endpoint?owner={owner}")
        self.fill(url=url_of_the_other)
        self.click("button[value=save]")
        self.sees("Nothing was saved", "each message would arrive twice")

        self.fill(url=url_without_tls, customer="globex")
        self.click("button", "Save and test")
        self.sees("Saved.", "globex", "does not speak TLS on this port")
        self.lacks("smtp://")

        self.elsewhere("/receivers/endpoint/remove", owner=owner)
        self.sees("This receiver was removed")
        self.lacks("Saved.", "up to date", "Send a test message", "Hold this receiver")

    def failing_webhooks(self) -> None:
        self.open("")
        self.sees("Before that, the endpoint answered 401", "See the problems below")
        dot = "getComputedStyle(document.querySelector('.headline'), '::before').backgroundColor"
        beside_problems = self.browser.js(dot)
        self.browser.js("document.querySelector('.headline').className = 'headline notice'")
        assert self.browser.js(dot) != beside_problems, "the dot is not green"

        # Long texts in the other columns leave this one its least width.
        self.open("/deliveries")
        lines = """[...document.querySelectorAll('td.when')].map(cell => {
            cell.textContent = '119s ago';
            const range = document.createRange();
            range.selectNodeContents(cell);
            return range.getClientRects().length;
        })"""
        for width in (861, 1000, 1101, 1280):
            self.browser.look(width, "light")
            self.browser.check_width("the list")
            assert set(self.browser.js(lines)) == {1}, f"an age wraps at {width}"

    def new_outage(self) -> None:
        self.open("")
        assert re.search(r"The trouble began \d+s ago", self.text()), self.text()

    def lost_session(self, owner: str) -> None:
        self.open(f"/receivers/endpoint?owner={owner}")
        self.fill(name="ann", password="wrong")
        self.browser.enter()
        self.sees("The name or the password is wrong")
        self.type("correct horse battery")
        self.browser.enter()

        # After a restart, the process does not know the browser's session.
        self.fill(url="https://new.example.com/")
        self.browser.call("Network.setCookie", name="postrider_admin_session", value="old", url=self.url, path="/admin")
        self.click("button", "Save and test")
        self.sees("Nothing was saved, because your session had ended")
        self.fill(name="ann", password="correct horse battery")
        self.browser.enter()
        self.sees("Edit acme")

    def inbox(self, mail: str) -> None:
        self.browser.open(f"{self.url.removesuffix('/admin')}/#{mail}")
        self.browser.until("document.querySelector('iframe') !== null", "the mail is shown")
        link = "document.querySelector('.file a').href"
        download = self.browser.js(f"fetch({link}).then(file => file.bytes()).then(bytes => [...bytes])")
        assert bytes(download) == "Grüße".encode("latin-1"), download
        retrying = "document.querySelector('.tag.retrying')?.nextSibling.textContent"
        self.browser.until(f"{retrying} === 'acme'", "the retried webhook has the name of its customer")

        # The link fills the mail. A click that comes before the frame has loaded does nothing, so it is repeated.
        def opens_a_tab() -> bool:
            self.press(point)
            targets = self.browser.call("Target.getTargets")["targetInfos"]
            return any(target["type"] == "page" and target["url"] == "http://127.0.0.1:9/" for target in targets)

        point = self.browser.js(
            "(box => [box.x + 50, box.y + 50])(document.querySelector('iframe').getClientRects()[0])"
        )
        self.wait_for(opens_a_tab, "the link opens in a new tab")


def main(url: str, scenario: str, *arguments: str) -> None:
    with started() as browser:
        browser.look(1280, "light")
        getattr(Operator(browser, url), scenario)(*arguments)


main(*sys.argv[1:])
