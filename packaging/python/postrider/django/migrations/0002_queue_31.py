from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0001_release_0_2_0"),)
    operations = (UpdateSchema(),)
