from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0016_release_0_9_0"),)
    operations = (UpdateSchema(),)
