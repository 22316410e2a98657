from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0020_queue_63"),)
    operations = (UpdateSchema(),)
