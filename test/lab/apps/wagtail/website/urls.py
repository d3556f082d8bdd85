from django.urls import include, path
from wagtail.api.v3.urls import api

urlpatterns = [
    path("api/v3/", api.urls),
    path("documents/", include("wagtail.documents.urls")),
    path("images/", include("wagtail.images.urls")),
    path("", include("wagtail.urls")),
]
