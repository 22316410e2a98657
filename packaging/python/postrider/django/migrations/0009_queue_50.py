from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0008_queue_49"),)
    operations = (UpdateSchema(),)
