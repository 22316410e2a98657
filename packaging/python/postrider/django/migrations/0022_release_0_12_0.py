from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0021_queue_66"),)
    operations = (UpdateSchema(),)
