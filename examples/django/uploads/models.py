from django.db import models


class Upload(models.Model):
    file = models.FileField(upload_to="uploads/")
    # Empty until the worker has compressed the file.
    compressed = models.FileField(upload_to="compressed/", blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
