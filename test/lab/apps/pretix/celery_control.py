"""The broker settings of pretix, so that "celery control" need not load the application."""
broker_url = "redis://broker:6379/0"
broker_transport_options = {"sep": ":", "priority_steps": [0, 4, 8]}
