"""Installs the wheel, and tries it with the newest and the oldest libraries that the manual names.

Each environment gets a Django project with the manual's settings. Django's test runner runs the tests that need a
database of their own. The others share one `postrider dev`, and read its inbox.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from stage import HERE, PROGRAM, ROOT, build, eventually, example, run, running  # noqa: E402

# The settings of a project with allauth before it uses Postrider.
PROJECT = """
import os, psycopg
from django.core.mail.utils import DNS_NAME
DNS_NAME._fqdn = "shop.test"  # Otherwise Django asks a name server for the domain of a Message-ID.
given = psycopg.conninfo.conninfo_to_dict(os.environ["DATABASE_URL"])
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": given.pop("dbname"), "OPTIONS": given}}
DATABASES["default"]["ATOMIC_REQUESTS"] = True
INSTALLED_APPS += ["allauth", "allauth.account"]
MIDDLEWARE += ["django.middleware.locale.LocaleMiddleware", "allauth.account.middleware.AccountMiddleware"]
AUTHENTICATION_BACKENDS = ["allauth.account.auth_backends.AuthenticationBackend"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
ACCOUNT_LOGIN_METHODS = {"email"}
ACCOUNT_SIGNUP_FIELDS = ["email*", "password1*"]
ACCOUNT_EMAIL_VERIFICATION = "mandatory"
ACCOUNT_LOGIN_BY_CODE_ENABLED = True
# The quick start has the variable instead, which some tests must be without.
POSTRIDER_SEAL_KEY = BASE_DIR / ".postrider/seal.key"
"""
URLS = """
from django.urls import include, path
urlpatterns = [path("accounts/", include("allauth.urls")), path("invitation", invitation)]
"""


def make_project(python: Path, has_mailers: bool) -> None:
    parts = ("INSTALLED_APPS", "EMAIL_BACKEND", "async def invitation", "class Invitation")
    settings, without_mailers, view, test = (example("docs/python.md", "python", part) for part in parts)
    assert len(settings.splitlines()) <= 5
    if not has_mailers:
        settings = re.sub("^MAILERS.*\n", without_mailers, settings, flags=re.MULTILINE)
        test = re.sub("MAILERS=.*}", without_mailers.strip(), test)
    run(python, "-m", "django", "startproject", "shop", ".")
    with open("shop/settings.py", "a") as file:
        file.write(PROJECT + settings)
    Path("shop/urls.py").write_text(view + URLS)
    Path("example.py").write_text(test)
    for file in (HERE / "stage.py", *HERE.glob("python_*.py")):
        Path(file.name).symlink_to(file)


def passes_with(libraries: str) -> bool:
    python = ROOT / "target/python-peers" / libraries / "bin/python"
    assert python.exists(), f"{python} is missing: run scripts/install/python-peers.sh"
    Path(libraries).mkdir()
    os.chdir(libraries)
    Path(".postrider").symlink_to("../.postrider")
    make_project(python, has_mailers=libraries == "newest")
    print(f"With the {libraries} libraries:", file=sys.stderr, flush=True)
    in_django = ("example", "python_drivers", "python_django", "python_threads", "python_verdicts")
    suites = (
        ("-m", "unittest", "python_guides", "python_contract", "python_sessions", "python_content"),
        ("manage.py", "test", "--no-input", *in_django),
    )
    ended = [subprocess.run((python, *suite), env=os.environ | {"TEST_LIBRARIES": libraries}) for suite in suites]
    os.chdir("..")
    return not any(suite.returncode for suite in ended)


wheel = build("python")
run(sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--target", "installed", wheel)
assert not Path("installed/bin").exists(), "pip would write this command over an installed program"
os.environ["PYTHONPATH"] = str(Path("installed").resolve())
# Otherwise each process compiles Django again. None of them writes into the checkout, apart from target/.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

with running(PROGRAM, "dev", "--listen", "127.0.0.1:0", log="dev.log", POSTRIDER_NAME_SERVER="127.0.0.1:9") as dev:

    def inbox() -> re.Match[str] | None:
        assert dev.poll() is None, "dev has ended"
        return re.search(r"Inbox +(http://\S+)", Path("dev.log").read_text())

    os.environ["TEST_INBOX"] = eventually("dev listens", inbox)[1]
    passed = [passes_with(libraries) for libraries in sys.argv[1:] or ("newest", "oldest")]
sys.exit(not all(passed))
