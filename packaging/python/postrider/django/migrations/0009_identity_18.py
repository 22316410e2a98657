from django.db import migrations

from .._schema import UpdateSchema


class Migration(migrations.Migration):
    dependencies = (("postrider", "0008_queue_52"),)
    operations = (UpdateSchema(),)
