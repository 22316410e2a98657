"""Installs the wheel, makes a Django project with the manual's settings, and runs the tests in Django's test runner."""

import os
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from stage import HERE, build, make_seal_key, printed, run  # noqa: E402

# The settings of a project with allauth before it uses Postrider.
PROJECT = """
import os, psycopg
given = psycopg.conninfo.conninfo_to_dict(os.environ["DATABASE_URL"])
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": given.pop("dbname"), "OPTIONS": given}}
INSTALLED_APPS += ["allauth", "allauth.account"]
MIDDLEWARE += ["django.middleware.locale.LocaleMiddleware", "allauth.account.middleware.AccountMiddleware"]
AUTHENTICATION_BACKENDS = ["allauth.account.auth_backends.AuthenticationBackend"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
ACCOUNT_LOGIN_METHODS = {"email"}
ACCOUNT_SIGNUP_FIELDS = ["email*", "password1*"]
ACCOUNT_EMAIL_VERIFICATION = "mandatory"
ACCOUNT_LOGIN_BY_CODE_ENABLED = True
"""
URLS = """
from django.urls import include, path
urlpatterns = [path("accounts/", include("allauth.urls"))]
"""

settings, example = printed("docs/django.md", "python")
assert len(settings.splitlines()) <= 5

run(sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--target", "installed", build("python"))
make_seal_key()
run(sys.executable, "-m", "django", "startproject", "shop", ".")
with open("shop/settings.py", "a") as file:
    file.write(PROJECT + settings)
Path("shop/urls.py").write_text(URLS)
Path("example.py").write_text(example)
for name in ("stage.py", "python_drivers.py", "python_django.py"):
    Path(name).symlink_to(HERE / name)

tests = [sys.executable, "manage.py", "test", "--no-input", "example", "python_drivers", "python_django"]
sys.exit(subprocess.run(tests, env=os.environ | {"PYTHONPATH": "installed"}).returncode)
