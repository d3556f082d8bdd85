import os
from datetime import timedelta
from pathlib import Path

from cachelib.redis import RedisCache
from celery.signals import worker_ready

SECRET_KEY = os.environ.get("SUPERSET_SECRET_KEY", "example")
JWT_SECRET_KEY = "an-example-key-that-signs-the-access-tokens"
JWT_ACCESS_TOKEN_EXPIRES = timedelta(days=7)
WTF_CSRF_ENABLED = False
TALISMAN_ENABLED = False

SQLALCHEMY_DATABASE_URI = "postgresql://superset:superset@metadata:5432/superset"
SQLALCHEMY_ENGINE_OPTIONS = {"pool_pre_ping": True}

CACHE_CONFIG = {"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": "redis://cache:6379/0", "CACHE_DEFAULT_TIMEOUT": 300}
DATA_CACHE_CONFIG = CACHE_CONFIG | {"CACHE_KEY_PREFIX": "data_"}

if results_host := os.environ.get("RESULTS_HOST", "cache"):
    RESULTS_BACKEND = RedisCache(host=results_host, key_prefix="results_")


class CELERY_CONFIG:
    broker_url = "redis://broker:6379/0"
    result_backend = "redis://broker:6379/1"
    imports = ("superset.sql_lab",)
    worker_prefetch_multiplier = 1


@worker_ready.connect
def report_ready(**_):
    Path("/srv/data/worker.ready").touch()
