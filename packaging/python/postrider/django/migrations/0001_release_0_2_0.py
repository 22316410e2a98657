from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    operations = (UpdateSchema(),)
