from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0007_queue_48"),)
    operations = (UpdateSchema(),)
