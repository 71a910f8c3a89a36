import gzip
from pathlib import Path

from celery import shared_task
from django.core.files.base import ContentFile

from .models import Upload


@shared_task
def compress(upload_id):
    upload = Upload.objects.get(pk=upload_id)
    with upload.file.open("rb") as original:
        content = ContentFile(gzip.compress(original.read()))
    upload.compressed.save(f"{Path(upload.file.name).name}.gz", content)
