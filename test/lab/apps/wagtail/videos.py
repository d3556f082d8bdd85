"""A simulated oEmbed provider, as a WSGI application."""
import json


def application(environ, start_response):
    start_response("200 OK", [("Content-Type", "application/json")])
    return [json.dumps({"type": "video", "html": "<iframe></iframe>", "cache_age": 5}).encode()]
