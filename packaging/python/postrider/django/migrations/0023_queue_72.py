from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0022_release_0_12_0"),)
    operations = (UpdateSchema(),)
