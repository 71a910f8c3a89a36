from django.conf import settings
from django.shortcuts import redirect, render

from .forms import UploadForm
from .models import Upload
from .tasks import compress


def index(request):
    if request.method == "POST":
        form = UploadForm(request.POST, request.FILES)
        if form.is_valid():
            upload = form.save()
            compress.delay(upload.pk)
            return redirect("index")
    else:
        form = UploadForm()

    context = {
        "title": settings.SITE_TITLE,
        "form": form,
        "uploads": Upload.objects.order_by("-created_at"),
    }
    return render(request, "uploads/index.html", context)
