"""Creates the schema, the content of the site, and an editor with an API token."""
from importlib import invalidate_caches
from io import BytesIO

import django
import PIL.Image
from django.core.files.base import ContentFile
from django.core.files.images import ImageFile
from django.core.management import call_command
from django.db import connection

django.setup()

from django.contrib.auth.models import User
from wagtail.documents.models import Document
from wagtail.images.models import Image
from wagtail.models import APIToken, Site
from website.models import ArticlePage, FormField, FormPage

call_command("makemigrations", "website", verbosity=0)
invalidate_caches()
call_command("migrate", verbosity=0)

Site.objects.update(hostname="www")
home = Site.objects.get().root_page

for n in range(10):
    photo = BytesIO()
    PIL.Image.new("RGB", (640, 480), (25 * n, 90, 160)).save(photo, "JPEG")
    image = Image.objects.create(title=f"Photo {n}", file=ImageFile(photo, name=f"photo-{n}.jpg"))
    image.get_rendition("width-160")
    image.get_rendition("width-320")

    guide = Document.objects.create(title=f"Guide {n}", file=ContentFile(b"A guide.\n" * 500, name=f"guide-{n}.txt"))
    link = f'<p><a linktype="document" id="{guide.id}">Guide</a></p>'
    video = f'<embed embedtype="media" url="http://videos/{n}"/>'
    home.add_child(instance=ArticlePage(title=f"Exhibition {n}", image=image, body=link))
    home.add_child(instance=ArticlePage(title=f"Tour {n}", image=image, body=video))

fields = [FormField(label="Message", field_type="multiline")]
home.add_child(
    instance=FormPage(
        title="Contact", to_address="office@example.com", from_address="www@example.com", form_fields=fields
    )
)

editor = User.objects.create_superuser("editor")
APIToken.objects.create(user=editor, name="Editor", key_hash=APIToken.hash_token("editor"))

call_command("db_worker", "--batch", "--no-startup-delay", verbosity=0)
connection.close_pool()
