"""A simulated receiver of webhooks, as a WSGI application."""


def application(environ, start_response):
    environ["wsgi.input"].read()
    start_response("204 No Content", [])
    return []
