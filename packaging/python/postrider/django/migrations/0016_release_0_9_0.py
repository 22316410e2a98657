from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0015_queue_58"),)
    operations = (UpdateSchema(),)
