"""A simulated deployment service, as a WSGI application. It receives webhooks, and reports the deployed versions."""
import json
from pathlib import Path

deployed = set()


def application(environ, start_response):
    if environ["REQUEST_METHOD"] == "GET":
        status = "200 OK" if environ["PATH_INFO"] in deployed else "404 Not Found"
    else:
        status = deploy(json.load(environ["wsgi.input"])["data"])

    start_response(status, [("Content-Length", "0")])
    return []


def deploy(model):
    if Path("deployer.unavailable").exists():
        return "503 Service Unavailable"

    deployed.add(f"/deployments/{model['name']}/{model['version']}")
    return "200 OK"
