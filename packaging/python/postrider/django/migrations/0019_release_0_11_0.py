from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0018_queue_59"),)
    operations = (UpdateSchema(),)
