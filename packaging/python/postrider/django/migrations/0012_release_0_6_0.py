from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0011_release_0_5_0"),)
    operations = (UpdateSchema(),)
