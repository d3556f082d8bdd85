"""The worker that charges invoices at the bank, through its sidecar."""

import asyncio
import time

import httpx
from common import VERSION, work
from temporalio import activity

bank = httpx.AsyncClient(base_url="http://billing:15001", timeout=10)


@activity.defn
async def charge(invoice: dict) -> None:
    if VERSION == "1.1.0":
        time.sleep(4)  # Simulates the synchronous client of a fraud check.

    response = await bank.post("/charges", json=invoice)
    response.raise_for_status()


asyncio.run(work([charge]))
