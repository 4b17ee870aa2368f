import os

import redis
from django.http import HttpResponse
from django.urls import path

from .models import Note

VERSION = 1


def index(request):
    texts = ",".join(Note.objects.order_by("pk").values_list("text", flat=True))
    return HttpResponse(f"{os.environ['GREETING']} v{VERSION}: {texts}")


def add(request):
    note = Note.objects.create(text=request.body.decode())
    redis.Redis("redis_queue").rpush("notes", note.pk)
    return HttpResponse(note.pk)


urlpatterns = [path("", index), path("add", add)]
