from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0003_queue_38"),)
    operations = (UpdateSchema(),)
