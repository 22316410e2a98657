from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0009_identity_18"),)
    operations = (UpdateSchema(),)
