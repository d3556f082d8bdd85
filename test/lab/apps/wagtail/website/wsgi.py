from importlib import import_module

from django.core.wsgi import get_wsgi_application

application = get_wsgi_application()

# Loading the views before gunicorn listens keeps the first requests fast.
import_module("website.urls")
