from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0010_release_0_4_0"),)
    operations = (UpdateSchema(),)
