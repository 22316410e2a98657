"""Installs the tarball, compiles the applications and the manual's code against its types, and uses them."""

import http.server
import json
import os
import re
import shutil
import ssl
import sys
import threading
import unittest
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlencode, urljoin, urlsplit

import psycopg
from joserfc import jwk, jwt

sys.dont_write_bytecode = True
from stage import (  # noqa: E402
    ECHO,
    HERE,
    LOOPBACK,
    PROGRAM,
    REPLICA,
    ROOT,
    ROOTS,
    SEAL_KEY,
    SHOWN_PATHS,
    VECTORS,
    VERDICTS,
    Postrider,
    build,
    make_seal_key,
    run,
    running,
)

postrider = Postrider(os.environ["DATABASE_URL"])


def examples(heading: str, language: str = "ts") -> list[str]:
    """The blocks of code below one heading. Their recipients move to the domain for which the relay has a mailbox."""
    section = (ROOT / "docs/node.md").read_text().split(f"## {heading}\n")[1].split("\n##")[0]
    section = re.sub(r"(?<!no-reply)@example\.com", "@club.test", section)
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


def setUpModule() -> None:
    # Node looks for packages in the parent folders too. So it finds the frameworks there, and npm installs only one.
    modules = Path(os.environ["TEST_PEERS"], "node_modules")
    Path("node_modules").symlink_to(modules)
    tarball = build("node")
    shutil.copytree(HERE / "node", "shop")
    shutil.copy("server.pem", "shop")
    os.chdir("shop")
    run("npm", "install", "--offline", "--no-audit", "--no-fund", "--cache", "cache", tarball)

    [settings], [logouts] = examples("Quick start with better-auth"), examples("Logout with oidc-provider")
    assert len(settings.splitlines()) <= 15
    # With one connection, a hook that waited for a second one would hang.
    assert "DATABASE_URL })" in settings
    settings = settings.replace("DATABASE_URL })", "DATABASE_URL, max: 1 })")
    Path("auth.ts").write_text(settings)
    plain = "new Recorder(pool)"
    assert plain in settings
    Path("auth-with-templates.ts").write_text(settings.replace(plain, plain + ", { templates: true }"))
    provider = Path("provider.ts")
    provider.write_text(provider.read_text().replace("// The manual's lines follow.\n", logouts))
    for manual in Path().glob("manual*.ts"):
        manual.write_text(re.sub("// The manual: (.*)", lambda place: examples(place[1])[0], manual.read_text()))
    run(modules / ".bin/tsc")

    make_seal_key()
    postrider.command("migrate")


class Browser:
    """Keeps cookies and follows no redirect."""

    def __init__(self, site: str, language: str = "en") -> None:
        self.site, self.language = site, language
        self.opener = urllib.request.OpenerDirector()
        self.opener.add_handler(urllib.request.HTTPHandler())
        self.opener.add_handler(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ROOTS)))
        self.opener.add_handler(urllib.request.HTTPCookieProcessor())

    def open(self, url: str, *, form: Any = None, body: Any = None) -> tuple[int, str]:
        """Returns the status, and the target of a redirect or else the text."""
        headers, data = {"Origin": self.site, "Accept-Language": self.language}, form and urlencode(form).encode()
        if body is not None:
            headers["Content-Type"], data = "application/json", json.dumps(body).encode()
        with self.opener.open(urllib.request.Request(urljoin(self.site, url), data, headers), timeout=30) as answer:
            return answer.status, answer.headers["location"] or answer.read().decode()

    def post(self, path: str, **body: str) -> int:
        return self.open(f"/api/auth/{path}", body=body)[0]

    def user(self) -> str | None:
        session = json.loads(self.open("/api/auth/get-session")[1])
        return session and session["user"]["email"]


@contextmanager
def application(*arguments: str) -> Iterator[str]:
    """Runs a server in Node.js, which prints its URL."""
    with running("node", *arguments, log="node.log", POSTRIDER_SEAL_KEY=SEAL_KEY) as node:
        url = node.stdout.readline().decode().strip()
        assert url, "the application has ended"
        yield url


class Drivers(unittest.TestCase):
    def test_the_recorder_and_the_seal_pass_their_tests(self) -> None:
        postrider.add_receivers()
        cases = {"TEST_SHOWN_PATHS": str(SHOWN_PATHS), "TEST_UNPADDED": str(ROOT / "tests/data/unpadded_keys.json")}
        cases |= {"TEST_ECHO": str(ECHO)}
        run("node", "recorder.test.js", TEST_VECTORS=str(VECTORS), **cases)


class Libraries(unittest.TestCase):
    def test_each_library_keeps_the_contract_and_only_its_committed_mail_arrives(self) -> None:
        [shown] = examples("Nodemailer", "text")
        for file in ("contract", "nodemailer", "content"):
            cases = {"TEST_VERDICTS": str(VERDICTS), "TEST_REPLICA": REPLICA, "TEST_SHOWN": shown}
            run("node", f"{file}.test.js", POSTRIDER_SEAL_KEY=SEAL_KEY, **cases)
        shown = "cancelled superseded\n" * 2 + "pending null\n" + examples("Tests", "text")[0]
        self.assertEqual(run("node", "manual-mail.js", POSTRIDER_SEAL_KEY=Path(SEAL_KEY).read_text()), shown.strip())
        # The replaced codes. `deliver` expects every delivery to succeed.
        with psycopg.connect(postrider.url) as connection:
            connection.execute("delete from postrider.deliveries where last_error = 'superseded'")
        Path("own-templates").mkdir()
        Path("own-templates/join.txt.hbs").write_text("Subject: Join\n\nHello {{name}}, your code is contract-42\n")
        Path("own-templates/join.json").write_text('{"name": "Ada"}')

        releases, kinds = ("oldest", "newest"), ("to", "cc", "bcc")
        alike = ["pg", "postgres-js", "kysely", "knex", "typeorm", "prisma"]
        libraries = [*alike, "drizzle-pg", "drizzle-postgres-js", "typeorm-runner"]
        names = [f"{name}.{release}" for name in (*libraries, *kinds) for release in releases]
        texts = dict.fromkeys(names + [f"content.{number}" for number in range(7)], "contract-42")
        texts |= dict.fromkeys([*alike, "drizzle"], "Your account is ready")
        texts |= {"ada": "Thank you for your order", "bob": "Thank you", "authjs": r"token=\w+"}
        texts |= dict.fromkeys(("reader", "readers"), "We have moved") | dict.fromkeys(("code", "max"), "493817")
        texts |= {"ida": "Your invoice is attached"}
        secrets = {f"{name}@club.test": f"(?P<secret>{text})" for name, text in texts.items()}
        arrived = postrider.deliver(secrets, "--mail-templates", "own-templates")

        [invoice] = arrived["ida@club.test"][0].iter_attachments()
        self.assertEqual((invoice.get_filename(), invoice.get_content()), ("invoice.pdf", b"%PDF"))
        for release in releases:
            for kind in kinds:
                mail, _ = arrived[f"{kind}.{release}@club.test"]
                people = ("Bücher <no-reply@example.com>", f"Zoë <cc.{release}@club.test>", None)
                self.assertEqual((mail["from"], mail["cc"], mail["bcc"]), people)
                self.assertEqual([part.get_content() for part in mail.iter_attachments()], [b"\0\r\n\xff"])

    def test_the_manual_names_the_releases_that_are_tested(self) -> None:
        installed = json.loads((ROOT / "tests/peers/package.json").read_text())["dependencies"]

        def release(name: str) -> str:
            return ".".join(installed[name].rpartition("@")[2].split(".")[:2])

        page = (ROOT / "docs/node.md").read_text()
        rows = re.findall(r"`(\S+)` \| ([\d.]+) \| ([\d.]+) \|$", page, re.MULTILINE)
        self.assertEqual(len(rows), 7)
        for name, *claimed in rows:
            self.assertEqual(claimed, [release("oldest-" + name.strip("@").replace("/", "-")), release(name)], name)
        claim = f"nodemailer {release('oldest-nodemailer')} to {release('newest-nodemailer')}."
        self.assertIn(claim, page)
        for name in ("better-auth", "oidc-provider"):
            oldest = installed[f"oldest-{name}"].rpartition("@")[2]
            self.assertIn(f"{name} {oldest} to {installed[name]}.", page)

    def test_pg_takes_the_database_url_of_the_production_guide(self) -> None:
        [url] = re.findall("DATABASE_URL='(.*)'", (ROOT / "docs/platforms.md").read_text())
        # A client connects only when it is asked to.
        has_tls = "Boolean(new (require('pg').Client)(process.argv[1]).ssl)"
        self.assertEqual(run("node", "--print", has_tls, url), "true")


class Manifests(unittest.TestCase):
    def test_a_git_url_installs_the_same_package_as_the_tarball(self) -> None:
        own = json.loads((ROOT / "packaging/node/package.json").read_text())
        at_root = json.loads((ROOT / "package.json").read_text().replace("packaging/node/", ""))
        differ = {"//", "type", "keywords", "files", "preferUnplugged", "devDependencies"}
        for name in (own.keys() | at_root.keys()) - differ:
            self.assertEqual(at_root.get(name), own.get(name), name)
        peers = json.loads((ROOT / "tests/peers/package.json").read_text())["dependencies"]
        self.assertLessEqual(own["devDependencies"].items(), peers.items())


class BetterAuth(unittest.TestCase):
    def complete_all_flows(self, settings: str, people: dict[str, str], *flags: str) -> dict[str, list[str]]:
        """Each person has an address and a browser's language. Returns the subjects that each one got."""
        subjects: dict[str, list[str]] = {address: [] for address in people}

        def mailed(pattern: str) -> Iterator[tuple[str, Browser, str]]:
            for address, (mail, secret) in postrider.deliver(dict.fromkeys(people, pattern), *flags).items():
                subjects[address].append(mail["subject"])
                yield address, Browser(site, people[address]), secret

        with application("auth-server.js", settings) as site:
            for address, language in people.items():
                Browser(site, language).post("sign-up/email", email=address, name="A", password="first password")
                self.assertEqual(Browser(site).post("sign-in/email", email=address, password="first password"), 403)
            for address, browser, link in mailed(r"http://\S+/verify-email\?token=(?P<secret>[^&]+)\S*"):
                self.assertEqual(browser.open(link), (302, "/"))
                browser.post("request-password-reset", email=address, redirectTo="/reset")
            for address, browser, link in mailed(r"http://\S+/reset-password/(?P<secret>\w+)\S*"):
                token = dict(parse_qsl(urlsplit(browser.open(link)[1]).query))["token"]
                browser.post("reset-password", token=token, newPassword="second password")
                browser.post("sign-in/email", email=address, password="second password")
                self.assertEqual(browser.user(), address)
                browser.post("email-otp/send-verification-otp", email=address, type="sign-in")
            self.assertEqual(postrider.count(SHORT_LIVED), len(people))
            for address, browser, code in mailed(r"^(?P<secret>\d{6})$"):
                browser.post("sign-in/email-otp", email=address, otp=code)
                self.assertEqual(browser.user(), address)
                browser.post("sign-in/magic-link", email=address)
            for address, browser, link in mailed(r"http://\S+/magic-link/verify\?token=(?P<secret>\w+)\S*"):
                browser.open(link)
                self.assertEqual(browser.user(), address)
        return subjects

    def test_sign_up_reset_code_and_magic_link_work_with_the_settings_of_the_manual(self) -> None:
        subjects = self.complete_all_flows("./auth.js", {"ada@club.test": "de"})
        english = ["Verify your e-mail address", "Reset your password", "Your one-time code", "Your sign-in link"]
        self.assertEqual(subjects, {"ada@club.test": english})

    def test_the_lines_for_drizzle_mail_a_link_and_all_flows_work_on_one_connection(self) -> None:
        settings = Path("drizzle-auth.mjs").read_text()
        Path("auth.mjs").write_text(settings)
        # The other tests have their own tables and users, whether they run before or after this one.
        self.addCleanup(drop_tables_of_better_auth)
        drop_tables_of_better_auth()
        run("node", "drizzle-sign-up.mjs", BETTER_AUTH_URL="http://localhost:3000", POSTRIDER_SEAL_KEY=SEAL_KEY)
        self.assertEqual(postrider.count('"user"'), 1)
        postrider.deliver({"ada@club.test": r"http://localhost:3000/\S+/verify-email\?token=(?P<secret>[^&]+)"})

        self.assertIn("DATABASE_URL }", settings)
        Path("auth.mjs").write_text(settings.replace("DATABASE_URL }", "DATABASE_URL, max: 1 }"))
        self.complete_all_flows("./auth.mjs", {"dora@club.test": "en"})

    def test_sign_ups_share_one_connection_with_their_mail_in_each_release(self) -> None:
        self.addCleanup(drop_tables_of_better_auth)
        for release in ("oldest-better-auth", "older-better-auth", "better-auth"):
            drop_tables_of_better_auth()
            run("node", "sign-ups.test.js", release, NODE_ENV="production")

    def test_own_templates_follow_the_language_of_the_browser(self) -> None:
        kinds = {"verify_email": "url", "reset_password": "url", "one_time_code": "code", "magic_link": "url"}
        for folder, greeting in ((Path("templates"), "Hello"), (Path("templates/de"), "Grüezi")):
            folder.mkdir()
            for kind, field in kinds.items():
                (folder / f"{kind}.txt.hbs").write_text(f"Subject: {greeting} {kind}\n\n{{{{{field}}}}}\n")
        for kind, field in kinds.items():
            Path(f"templates/{kind}.json").write_text(json.dumps({field: "a sample"}))
        Path("templates/en").mkdir()
        people = {"urs@club.test": "rm,?,de-CH;q=0.9,en;q=0.5", "any@club.test": "*"}
        subjects = self.complete_all_flows("./auth-with-templates.js", people, "--mail-templates", "templates")
        self.assertEqual(subjects["urs@club.test"], [f"Grüezi {kind}" for kind in kinds])
        self.assertEqual(subjects["any@club.test"], [f"Hello {kind}" for kind in kinds])


def drop_tables_of_better_auth() -> None:
    with psycopg.connect(postrider.url) as connection:
        connection.execute('drop table if exists "user", session, account, verification')


SHORT_LIVED = "postrider.deliveries where status = 'pending' and expires_at < now() + interval '5 minutes'"


@contextmanager
def logout_endpoints(tokens: dict[str, str]) -> Iterator[str]:
    """Serves the clients' logout URIs over TLS. Each token is kept under the path that got it."""

    class Endpoint(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            form = dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
            tokens[self.path.strip("/")] = form["logout_token"]
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.pem")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Endpoint) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class OidcProvider(unittest.TestCase):
    def sign_in(self, browser: Browser, client: str) -> str:
        """Goes through the provider's pages for development, and returns the ID token."""
        back = f"https://{client}.example/back"
        request = {"client_id": client, "redirect_uri": back, "response_type": "id_token", "scope": "openid"}
        url = "/auth?" + urlencode(request | {"nonce": "n"})
        while not url.startswith(back):
            status, answer = browser.open(url)
            if status == 200:
                prompt = "login" if 'value="login"' in answer else "consent"
                status, answer = browser.open(url, form={"prompt": prompt, "login": "ada"})
            self.assertEqual(status, 303, answer)
            url = answer
        return dict(parse_qsl(urlsplit(url).fragment))["id_token"]

    def sign_out(self, browser: Browser) -> int:
        xsrf = browser.open("/session/end")[1].split('name="xsrf" value="')[1].split('"')[0]
        return browser.open("/session/end/confirm", form={"xsrf": xsrf, "logout": "yes"})[0]

    def test_sign_outs_from_stored_clients_need_only_one_connection(self) -> None:
        run("node", "--no-warnings", "sign-outs.test.js")
        oldest = Path("sign-outs.test.js").read_text().replace('"oidc-provider"', '"oldest-oidc-provider"')
        Path("oldest-sign-outs.test.js").write_text(oldest)
        run("node", "--no-warnings", "oldest-sign-outs.test.js")

    def test_pairwise_clients_are_logged_out_in_the_transaction_that_ends_the_session(self) -> None:
        run(PROGRAM, "keys", "generate", "signing.pem")
        tokens: dict[str, str] = {}
        sessions, logouts = "oidc where kind = 'Session'", "postrider.deliveries where channel = 'backchannel_logout'"
        with logout_endpoints(tokens) as endpoints, application("provider.js", endpoints) as issuer:
            browser = Browser(issuer)
            keys = jwk.KeySet.import_key_set(json.loads(browser.open("/jwks")[1]))
            known = {client: jwt.decode(self.sign_in(browser, client), keys).claims for client in ("shop", "wiki")}
            self.sign_in(browser, "legacy")
            self.assertEqual(len({"ada", known["shop"]["sub"], known["wiki"]["sub"]}), 3)

            with psycopg.connect(postrider.url, autocommit=True) as database:
                # A reference to the session makes its deletion fail, after the logouts were recorded.
                database.execute("create table pin (kind text, id text, foreign key (kind, id) references oidc)")
                database.execute(f"insert into pin select kind, id from {sessions}")
                self.assertEqual(self.sign_out(browser), 500)
                self.assertEqual((postrider.count(sessions), postrider.count(logouts)), (1, 0))
                database.execute("drop table pin")
            self.assertEqual(self.sign_out(browser), 303)
            self.assertEqual((postrider.count(sessions), postrider.count(logouts), tokens), (0, 2, {}))
            postrider.send("--issuer", issuer, "--signing-key", "signing.pem", *LOOPBACK)

        log = Path("node.log").read_text()
        self.assertIn("The logout of the client legacy is sent without Postrider", log)
        self.assertEqual(set(re.findall(r"The provider calls \S+/(\w+)", log)), {"legacy"})
        self.assertEqual(tokens.keys(), known.keys())
        for client, token in tokens.items():
            claims = jwt.decode(token, keys).claims
            for name in ("iss", "sub", "sid"):
                self.assertEqual(claims.get(name), known[client].get(name), name)
            self.assertIn(claims["aud"], (client, [client]))
            self.assertNotIn(token, postrider.dump() + Path("serve.log").read_text())
        self.assertIn("sid", known["shop"])


unittest.main()
