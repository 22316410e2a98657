from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0006_queue_46"),)
    operations = (UpdateSchema(),)
