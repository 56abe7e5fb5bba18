"""Serves Oscar's REST API, without its storefront."""

from django.urls import include, path

urlpatterns = [path("api/", include("oscarapi.urls"))]
