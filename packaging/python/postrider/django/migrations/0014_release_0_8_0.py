from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0013_release_0_7_0"),)
    operations = (UpdateSchema(),)
