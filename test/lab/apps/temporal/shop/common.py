"""The connections that the API and the workers share."""

import asyncio
import logging
import os
import signal
from collections.abc import Callable, Sequence
from datetime import timedelta
from pathlib import Path

from psycopg_pool import AsyncConnectionPool
from temporalio.client import Client
from temporalio.contrib.opentelemetry import TracingInterceptor
from temporalio.runtime import LogForwardingConfig, LoggingConfig, OpenTelemetryConfig, Runtime, TelemetryConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

# VERSION selects the release. The events in app.yaml deploy the defective releases.
VERSION = os.environ["VERSION"]

logging.getLogger().addHandler(logging.StreamHandler())


def database() -> AsyncConnectionPool:
    """Returns a pool that is not open yet."""
    return AsyncConnectionPool(
        "user=shop password=shop", min_size=2, timeout=5, reconnect_timeout=10, open=False, kwargs={"autocommit": True}
    )


async def connect() -> Client:
    """Connects to Temporal, with the SDK's traces, metrics and logs."""
    metrics = OpenTelemetryConfig(url="http://collector:4317", metric_periodicity=timedelta(seconds=60))
    tags = {"service.name": os.environ["OTEL_SERVICE_NAME"], "host.name": os.environ["HOST"]}
    logs = LoggingConfig(filter=LoggingConfig.default.filter, forwarding=LogForwardingConfig(logging.getLogger("temporalio")))
    runtime = Runtime(telemetry=TelemetryConfig(logging=logs, metrics=metrics, global_tags=tags))
    return await Client.connect(os.environ["TEMPORAL_ADDRESS"], interceptors=[TracingInterceptor()], runtime=runtime)


async def work(activities: Sequence[Callable], workflows: Sequence[type] = ()) -> None:
    """Runs a worker until SIGTERM."""
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)

    async with Worker(
        await connect(),
        task_queue=os.environ["TASK_QUEUE"],
        activities=activities,
        workflows=workflows,
        workflow_runner=UnsandboxedWorkflowRunner(),
        graceful_shutdown_timeout=timedelta(seconds=2),
    ):
        Path(f"{os.environ['HOST']}.ready").touch()
        await stopped.wait()
