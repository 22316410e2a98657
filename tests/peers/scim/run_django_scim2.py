"""A Django site with django-scim2's own adapters and filters. Arguments: the token, and an empty database's URL."""

import sys

from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.urls import include, path
from psycopg.conninfo import conninfo_to_dict

from serve import serve

token, database_url = sys.argv[1:]


def log_in_by_token(get_response):
    """django-scim2 leaves the login to a middleware of the site."""

    def middleware(request):
        if request.headers.get("Authorization") == f"Bearer {token}":
            request.user = apps.get_model("django_site.User")(username="provisioning")
        return get_response(request)

    return middleware


def read_store():
    users = [
        {
            "id": str(user.id),
            "user_name": user.username,
            "given_name": user.first_name,
            "family_name": user.last_name,
            "active": user.is_active,
        }
        for user in apps.get_model("django_site.User").objects.all()
    ]
    groups = [
        {"name": group.name, "members": [str(user.id) for user in group.user_set.all()]}
        for group in apps.get_model("django_site.Group").objects.all()
    ]
    connection.close()
    return {"users": users, "groups": groups}


database = conninfo_to_dict(database_url)
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    AUTH_USER_MODEL="django_site.User",
    DATABASES={
        "default": {"ENGINE": "django.db.backends.postgresql", "NAME": database.pop("dbname"), "OPTIONS": database}
    },
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django_scim", "django_site"],
    MIDDLEWARE=["__main__.log_in_by_token"],
    # The site has no migrations, and its tables cannot refer to those of an application that has some.
    MIGRATION_MODULES={"auth": None, "contenttypes": None},
    ROOT_URLCONF="__main__",
    SCIM_SERVICE_PROVIDER={
        "AUTHENTICATION_SCHEMES": [{"type": "oauthbearertoken", "name": "Token", "description": "A fixed token"}],
        "GROUP_MODEL": "django_site.models.Group",
        "NETLOC": "127.0.0.1",
    },
    SECRET_KEY="signs nothing",
)
application = get_wsgi_application()
urlpatterns = [path("v2/", include("django_scim.urls"))]

call_command("migrate", run_syncdb=True, skip_checks=True, verbosity=0)
connection.close()
serve(application, read_store)
