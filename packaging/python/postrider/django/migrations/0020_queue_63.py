from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0019_release_0_11_0"),)
    operations = (UpdateSchema(),)
