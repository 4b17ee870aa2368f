import os
import pathlib

SECRET_KEY = pathlib.Path("/run/secrets/db_password").read_text()
ALLOWED_HOSTS = ["*"]
INSTALLED_APPS = ["notes"]
ROOT_URLCONF = "notes.views"
TIME_ZONE = "UTC"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": os.environ["DATABASE_HOST"],
        "NAME": "postgres",
        "USER": "postgres",
        "PASSWORD": SECRET_KEY,
        "CONN_MAX_AGE": None,
    }
}
