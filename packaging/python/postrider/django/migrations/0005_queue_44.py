from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0004_release_0_3_0"),)
    operations = (UpdateSchema(),)
