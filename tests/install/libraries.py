"""Installs the libraries from the last commit, on a PATH without Rust, and uses them with the tools of their users.

It needs the registries of pip and npm. PROGRAM only prepares databases, and stands for an installed program.

usage: libraries.py PROGRAM [TEST...]     (for example: Node.test_jest_needs_no_configuration)
"""

import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path

from run import ROOT, VERSION, new_database

PROGRAM = Path(sys.argv.pop(1)).resolve()
SCRATCH = tempfile.TemporaryDirectory()
HOME = Path(SCRATCH.name)
CLONE = HOME / "postrider"
PSQL = shutil.which("psql") or "psql"
PATIENCE = 600
VARIABLES = os.environ | {
    "PATH": str(HOME / "bin"),
    "REPO": CLONE.as_uri(),
    "POSTRIDER_SEAL_KEY": secrets.token_hex(32),
    "PIP_CONSTRAINT": str(ROOT / "tests/peers/python/newest.txt"),
    "PIP_COMPILE": "0",
    "npm_config_audit": "false",
    "npm_config_update_notifier": "false",
    "NEXT_TELEMETRY_DISABLED": "1",
}


def setUpModule() -> None:
    unittest.addModuleCleanup(SCRATCH.cleanup)
    subprocess.run(["git", "clone", "--quiet", ROOT, CLONE], check=True)
    (HOME / "bin").mkdir()
    (HOME / "bin/python3").symlink_to((ROOT / "target/python-peers/newest/bin/python").resolve())
    for name in ("sh", "env", "git", "node", "npm", "npx", "basename", "uname", "sed"):
        (HOME / "bin" / name).symlink_to(shutil.which(name) or name)
    (HOME / "installed").mkdir()
    (HOME / "installed/postrider").symlink_to(PROGRAM)


def manual(page: str, pattern: str) -> str:
    """The first group of the pattern's first match in a page."""
    found = re.search(pattern, (ROOT / "docs" / page).read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"{page} lacks {pattern}"
    return found[1]


def block(page: str, start: str) -> str:
    return manual(page, rf"^```\w+\n({re.escape(start)}.*?)^```")


class Project:
    """An empty folder with a terminal, and a database."""

    def __init__(self, name: str) -> None:
        self.folder, self.url = HOME / name, new_database(f"library_{name}")
        self.folder.mkdir()
        self.variables = VARIABLES | {"DATABASE_URL": self.url}

    def tries(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-ec", line],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )

    def types(self, line: str) -> str:
        done = self.tries(line)
        assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def saves(self, name: str, text: str) -> None:
        with open(self.folder / name, "a") as file:
            file.write(text)

    def asks(self, query: str) -> str:
        return self.types(f'{PSQL} "$DATABASE_URL" --no-psqlrc -Atc "{query}"').strip()

    def checks_command(self, command: str) -> None:
        """It says in one line how to get the program, and runs the program once that is on the PATH."""
        done = self.tries(f"{command} dev")
        assert (done.returncode, done.stdout) == (1, ""), done
        assert re.fullmatch("error: this package has no program .*`cargo install .*\n", done.stderr), done
        assert self.types(f'PATH="$PATH:{HOME}/installed" {command} --version') == f"postrider {VERSION}\n"
        assert self.tries(f'PATH="$PATH:{HOME}/installed" {command} no-such-command').returncode == 2


ON_SQLITE = """
from django.core import mail
from django.db import NotSupportedError
from django.test import TestCase, override_settings

class Mail(TestCase):
    def test_the_outbox_has_it(self):
        mail.send_mail("a", "b", None, ["ada@example.com"])
        self.assertEqual(len(mail.outbox), 1)

    @override_settings(MAILERS={"default": {"BACKEND": "postrider.django.EmailBackend"}})
    def test_postrider_says_what_it_needs(self):
        with self.assertRaisesRegex(NotSupportedError, "not PostgreSQL"):
            mail.send_mail("a", "b", None, ["ada@example.com"])
"""
# Otherwise Django asks a name server for the domain of a Message-ID.
WITHOUT_LOOKUP = 'from django.core.mail.utils import DNS_NAME\nDNS_NAME._fqdn = "shop.test"\n'
ALEMBIC = """
import os
import sqlalchemy
from alembic import context

url = sqlalchemy.make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
with sqlalchemy.create_engine(url).connect() as connection:
    context.configure(connection, target_metadata=sqlalchemy.MetaData(), include_schemas=True, %s)
    context.run_migrations()
"""
IN_ALEMBIC = """
import os
from pathlib import Path
import sqlalchemy
from alembic.migration import MigrationContext
from alembic.operations import Operations

url = sqlalchemy.make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
with sqlalchemy.create_engine(url).begin() as connection:
    op = Operations(MigrationContext.configure(connection))
    %s
"""


class Python(unittest.TestCase):
    project: Project

    @classmethod
    def setUpClass(cls) -> None:
        cls.project = project = Project("python")
        project.types("python3 -m venv .venv")
        project.variables["PATH"] = f"{project.folder}/.venv/bin:{project.variables['PATH']}"
        tools = "django 'psycopg[binary]' alembic==1.20.1 pytest==9.2.0 pytest-django==4.14.0"
        project.types(manual("install.md", r"`(pip install \"git.*?)`") + f" {tools}")
        project.types("django-admin startproject shop .")
        project.saves("shop/settings.py", block("python.md", "INSTALLED_APPS") + WITHOUT_LOOKUP)
        project.saves("shop/postgres.py", "from .settings import *\n" + block("python.md", "import os"))
        project.saves("on_sqlite.py", ON_SQLITE)
        project.saves("on_postgres.py", block("python.md", "from django.core.mail import send_mail"))
        project.types("python manage.py migrate --settings shop.postgres")

    def test_the_library_leaves_the_name_of_the_program_free(self) -> None:
        self.assertFalse((self.project.folder / ".venv/bin/postrider").exists())

    def test_django_migrates_and_records_without_the_program(self) -> None:
        self.project.types("python manage.py sendtestemail ada@example.com --settings shop.postgres")
        self.assertEqual(self.project.asks("select channel, status from postrider.deliveries"), "email|pending")
        lists = "select (select count(*) from postrider.queue_migrations), count(*) from postrider.identity_migrations"
        counts = [len(list((CLONE / "migrations" / part).glob("*.sql"))) for part in ("queue", "identity")]
        self.assertEqual(self.project.asks(lists), "|".join(map(str, counts)))

    def test_tests_of_django_run_on_sqlite_and_nothing_else_does(self) -> None:
        self.assertIn("Ran 2 tests", self.project.types("python manage.py test on_sqlite"))
        self.assertIn("2 passed", self.project.types("pytest --ds shop.settings on_sqlite.py"))
        self.assertIn("postrider.E001", self.project.tries("python manage.py check").stderr)

    def test_the_test_database_has_the_schema_without_migrations(self) -> None:
        self.assertIn("1 passed", self.project.types("pytest --ds shop.postgres --no-migrations on_postgres.py"))
        self.project.saves("shop/fast.py", 'from .postgres import *\nDATABASES["default"]["TEST"] = {"MIGRATE": False}')
        self.assertIn("Ran 1 test", self.project.types("python manage.py test on_postgres --settings shop.fast"))

    def test_alembic_keeps_the_tables_with_the_line_of_the_manual(self) -> None:
        self.project.types("alembic init changes")
        for line, drops in (("", True), (block("install.md", "include_name"), False)):
            (self.project.folder / "changes/env.py").write_text(ALEMBIC % line)
            proposed = self.project.tries("alembic check").stdout
            # Django's tables show that Alembic has compared.
            self.assertIn("auth_user", proposed)
            self.assertEqual("schema='postrider" in proposed, drops)

    def test_alembic_runs_the_printed_sql_with_the_line_of_the_manual(self) -> None:
        url = new_database("library_alembic")
        self.project.types(f"{PROGRAM} migrate --print-sql >postrider.sql")
        self.project.saves("printed.py", IN_ALEMBIC % block("install.md", "op.get_bind()"))
        self.project.types(f"DATABASE_URL='{url}' python printed.py")
        self.project.types(f"{PSQL} '{url}' --no-psqlrc --command 'table postrider.deliveries'")


class Node(unittest.TestCase):
    project: Project

    @classmethod
    def setUpClass(cls) -> None:
        cls.project = project = Project("node")
        shutil.copytree(ROOT / "tests/install/app", project.folder, dirs_exist_ok=True)
        project.types(manual("install.md", r"`(npm install \"git.*?)`"))
        project.types(f"{PROGRAM} migrate")

    def test_the_command_finds_the_program_or_says_how_to_get_it(self) -> None:
        self.project.checks_command("npx postrider")

    def test_jest_needs_no_configuration(self) -> None:
        self.assertIn("4 passed", self.project.types("npx jest --no-watchman --no-cache"))

    def test_typescript_compiles_to_commonjs_that_runs(self) -> None:
        for module in ("commonjs", "node16"):
            self.project.types(f"npx tsc --strict --target es2022 --types node --module {module} typed.ts")
            self.assertEqual(self.project.types(f"node typed.js {module}@example.com"), "https://shop.example/7\n")

    def test_require_and_import_share_their_classes(self) -> None:
        self.assertEqual(self.project.types("node mixed.mjs"), "one copy\n1\n")
        self.project.types("npx tsc --noEmit --strict --skipLibCheck --types node --module node16 mixed.mts")

    def test_next_builds_the_quick_start_without_secrets_and_its_server_records(self) -> None:
        project = self.project
        project.saves("auth.mjs", block("node.md", "import { betterAuth }"))
        project.saves("instrumentation.ts", block("node.md", "export async function register"))
        project.variables |= {"BETTER_AUTH_URL": "http://127.0.0.1", "BETTER_AUTH_SECRET": secrets.token_hex(32)}
        tables = "const { auth } = await import('./auth.mjs'); await (await auth.\\$context).runMigrations()"
        project.types(f'node --input-type=module -e "{tables}; process.exit()"')
        built = project.types("unset POSTRIDER_SEAL_KEY DATABASE_URL; npx next build")
        self.assertNotIn("node_modules/postrider", built, "Next.js warns about the package")

        start = ["node_modules/.bin/next", "start", "--hostname", "127.0.0.1", "--port", "0"]
        log = project.folder / "next.log"
        with (
            open(log, "w") as output,
            subprocess.Popen(start, cwd=project.folder, env=project.variables, stdout=output, stderr=output) as server,
        ):
            try:
                deadline = time.monotonic() + PATIENCE
                while not (site := re.search(r"(http://127.0.0.1:\d+)\s", log.read_text())):
                    assert server.poll() is None and time.monotonic() < deadline, log.read_text()
                    time.sleep(0.05)
                user = json.dumps({"name": "Ada", "email": "next@example.com", "password": "correct horse"}).encode()
                headers = {"Content-Type": "application/json", "Origin": "http://127.0.0.1"}
                sign_up = urllib.request.Request(f"{site[1]}/api/auth/sign-up/email", user, headers)
                urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sign_up, timeout=PATIENCE).close()
            finally:
                server.terminate()
        recorded = (
            "select count(*) from postrider.deliveries where payload #>> '{message,address}' = 'next@example.com'"
        )
        self.assertEqual(project.asks(recorded), "1", log.read_text())

    def test_drizzle_kit_keeps_the_tables_with_the_line_of_the_manual(self) -> None:
        self.project.saves("tables.mjs", 'import { pgTable } from "drizzle-orm/pg-core";\n')
        self.project.saves("tables.mjs", 'export const books = pgTable("books", (t) => ({ title: t.text() }));\n')
        given = 'dialect: "postgresql", schema: "tables.mjs", dbCredentials: { url: process.env.DATABASE_URL }'
        url = new_database("library_drizzle")
        self.project.types(f"{PROGRAM} migrate --database-url '{url}'")
        # For a new table, drizzle-kit would first ask whether it is one of Postrider's under a new name.
        self.project.types(f"{PSQL} '{url}' --no-psqlrc --command 'create table books ()'")
        for line, drops in (("", True), (block("install.md", "schemaFilter"), False)):
            (self.project.folder / "drizzle.config.mjs").write_text(f"export default {{ {given}, {line} }};")
            done = self.project.tries(
                f"DATABASE_URL='{url}' npx drizzle-kit push --config drizzle.config.mjs --explain"
            )
            proposed = done.stdout + done.stderr
            self.assertEqual("postrider" in proposed, drops, proposed)
            self.assertTrue(drops or "books" in proposed, proposed)


class Clone(unittest.TestCase):
    def uses(self, project: Project) -> None:
        for entry in json.loads((CLONE / "packaging/node/package.json").read_text())["exports"]:
            project.types(f'node -e \'require("postrider{entry[1:]}"); import("postrider{entry[1:]}")\'')
        project.checks_command("npx postrider")

    def test_npm_installs_the_folder_of_the_package(self) -> None:
        project = Project("folder")
        project.types('git clone --quiet "$REPO" clone && npm install --prefix . ./clone/packaging/node')
        self.uses(project)
        self.assertEqual(project.types("git -C clone status --short"), "")

    def test_the_git_url_installs_without_scripts(self) -> None:
        project = Project("scriptless")
        project.types('npm install --prefix . --ignore-scripts "git+$REPO"')
        self.uses(project)

    def installs_with(self, name: str, version: str) -> None:
        project, tools = Project(name), HOME / f"tools-of-{name}"
        project.saves("package.json", "{}")
        project.types(f"npm install --prefix {tools} {name}@{version}")
        # With its own HOME, the tool starts with an empty store and leaves nothing behind.
        project.types(f'HOME={tools} {tools}/node_modules/.bin/{name} add "git+$REPO"')
        self.uses(project)

    def test_pnpm_installs_the_git_url(self) -> None:
        self.installs_with("pnpm", "12.31.0")

    def test_bun_installs_the_git_url(self) -> None:
        self.installs_with("bun", "1.5.0")

    def test_a_tarball_from_npm_pack_installs_without_scripts(self) -> None:
        project = Project("tarball")
        project.types('git clone --quiet "$REPO" clone && cd clone && npm pack')
        project.types("npm install --prefix . --ignore-scripts ./clone/postrider-*.tgz")
        self.uses(project)


if __name__ == "__main__":
    unittest.main(verbosity=2)
