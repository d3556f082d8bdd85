"""The worker that runs the workflows and stores the orders."""

import asyncio
from datetime import timedelta

from common import VERSION, database, work
from temporalio import activity, workflow
from temporalio.common import RetryPolicy

ATTEMPTS = {"start_to_close_timeout": timedelta(seconds=5), "retry_policy": RetryPolicy(maximum_attempts=3)}

pool = database()


@activity.defn(name="save_order" if VERSION == "1.2.0" else "store_order")
async def store_order(order: dict) -> None:
    async with pool.connection() as connection:
        await connection.execute("INSERT INTO orders VALUES (%(id)s, %(customer)s, %(product)s) ON CONFLICT DO NOTHING", order)


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self, order: dict) -> None:
        await workflow.execute_activity("store_order", order, **ATTEMPTS)


@workflow.defn
class Invoice:
    @workflow.run
    async def run(self, invoice: dict) -> None:
        await workflow.execute_activity("charge", invoice, task_queue="billing", **ATTEMPTS)


@workflow.defn
class Wallet:
    """The balance of a customer, in a workflow that stays open."""

    @workflow.init
    def __init__(self, cents: int) -> None:
        self.cents = cents

    @workflow.run
    async def run(self, cents: int) -> None:
        if VERSION == "1.1.0":
            await workflow.sleep(1)

        await workflow.wait_condition(lambda: workflow.info().is_continue_as_new_suggested() and workflow.all_handlers_finished())
        workflow.continue_as_new(self.cents)

    @workflow.update
    def top_up(self, cents: int) -> int:
        self.cents += cents
        return self.cents


async def main() -> None:
    async with pool:
        await work([store_order], [Checkout, Invoice, Wallet])


asyncio.run(main())
