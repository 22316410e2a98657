"""Uses the admin page with the keyboard alone.

keyboard.py URL DELIVERY HOSTILE OWNER FOLDER: opens every page wide and light, narrow and dark, and saves pictures
in FOLDER. Then finds the failed delivery, reads why it failed, retries it, and waits until the open page shows its
success. Fails if a stored text ran as code or if the browser reported an error.
"""

import itertools
import pathlib
import sys

from chromium import started


def pictures(browser, pages, folder):
    for (name, url), (width, scheme) in itertools.product(pages.items(), ((1280, "light"), (360, "dark"))):
        browser.look(width, scheme)
        browser.open(url)
        assert browser.js("window.hit === undefined"), f"a stored text ran on {url}"
        assert browser.js("document.querySelectorAll('main script, main img, main iframe').length") == 0, url
        browser.check_width(url)
        browser.picture(folder / f"{name}-{width}-{scheme}.png")


def fold_a_tree(browser, url):
    """The page goes on updating, and keeps the fold and the focus."""
    browser.open(f"{url}/replicas")
    browser.js("document.querySelector('.replicas summary').focus()")
    browser.key("Enter", 13, "\r")
    browser.js("window.seen = () => document.querySelector('.replicas summary').innerHTML; window.before = seen()")
    browser.until("seen() !== before", "the trees are updated")
    assert browser.js("document.activeElement.matches('.replicas details:not([open]) > summary')")


def main(url, delivery, hostile, owner, folder):
    folder = pathlib.Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    with started() as browser:
        pages = {
            "overview": url,
            "list": f"{url}/deliveries",
            "filters": f"{url}/deliveries?q=subject:%22%3Cimg+src=x+onerror=window.hit=1%3E%22+error:410",
            "delivery": f"{url}/deliveries/{delivery}",
            "hostile": f"{url}/deliveries/{hostile}?addresses=shown",
            "confirm": f"{url}/confirm?act=retry-all&status=failed",
            "holds": f"{url}/holds",
            "channel": f"{url}/channels/backchannel_logout?range=day",
            "receivers": f"{url}/receivers",
            "receiver": f"{url}/channels/backchannel_logout?owner={owner}",
            "edit": f"{url}/receivers/client?owner={owner}",
            "replicas": f"{url}/replicas",
            "history": f"{url}/history",
        }
        pictures(browser, pages, folder)
        browser.call("Emulation.clearDeviceMetricsOverride")
        browser.open(url)
        browser.tab_to("backchannel_logout")
        browser.enter()
        browser.tab_to(delivery[-12:])
        browser.enter()
        assert "answered 410" in browser.js("document.body.innerText")
        browser.tab_to("Retry now")
        browser.enter()
        # The page updates itself, without being loaded again.
        browser.until("document.querySelector('.why').innerText.includes('It was delivered')", "it succeeded")
        browser.until("!document.body.innerText.includes('Cancel…')", "nothing is offered that can no longer be done")
        browser.picture(folder / "succeeded.png")
        fold_a_tree(browser, url)
        complaints = [one for one in browser.complaints if "favicon" not in one]
        assert not complaints, complaints


main(*sys.argv[1:])
