from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0017_release_0_10_0"),)
    operations = (UpdateSchema(),)
