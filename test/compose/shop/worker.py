"""Writes each queued note to the shared volume, in upper case."""
import pathlib
import signal
import sys

import django
import redis

django.setup()
from notes.models import Note

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
queue = redis.Redis("redis_queue")
while True:
    note = Note.objects.get(pk=int(queue.blpop("notes")[1]))
    pathlib.Path(f"/media/{note.pk}.txt").write_text(note.text.upper())
    print("wrote note", note.pk)
