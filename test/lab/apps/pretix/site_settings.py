"""The Django settings of this deployment."""
from pretix.settings import *

# By default, Celery removes the handlers of the root logger, including the OpenTelemetry handler.
CELERY_WORKER_HIJACK_ROOT_LOGGER = False

# By default, Celery opens a database connection for each task.
CELERY_DB_REUSE_MAX = 1000
