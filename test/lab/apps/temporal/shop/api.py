"""The HTTP API of the shop, which starts workflows and reads products."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from uuid import uuid4

from common import VERSION, connect, database
from fastapi import FastAPI
from temporalio.common import SearchAttributeKey, SearchAttributePair, TypedSearchAttributes, WorkflowIDConflictPolicy

CUSTOMER = SearchAttributeKey.for_keyword("Customer")
TIMEOUT_SECONDS = 15
SHORT_WORKFLOW = {"task_queue": "orders", "execution_timeout": timedelta(seconds=30)}

pool = database()


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    app.state.temporal = await connect()
    async with pool:
        yield


app = FastAPI(lifespan=lifespan)


@app.get("/products/{product}")
async def get_product(product: int) -> list:
    async with pool.connection() as connection:
        cursor = await connection.execute("SELECT * FROM products WHERE id = %s", [product], prepare=True)
        return await cursor.fetchall()


@app.post("/orders")
async def check_out(customer: str, product: int) -> str:
    order = {"id": f"order-{uuid4()}", "customer": customer, "product": product}
    attributes = TypedSearchAttributes([SearchAttributePair(CUSTOMER, customer)])

    async with asyncio.timeout(TIMEOUT_SECONDS):
        await app.state.temporal.execute_workflow("Checkout", order, id=order["id"], search_attributes=attributes, **SHORT_WORKFLOW)
    return order["id"]


@app.post("/invoices", status_code=202)
async def create_invoice(customer: str, cents: int) -> str:
    invoice = {"id": f"invoice-{uuid4()}", "customer": customer, "cents": cents}
    if VERSION == "1.1.0":
        invoice["document"] = "x" * 3_000_000

    async with asyncio.timeout(TIMEOUT_SECONDS):
        await app.state.temporal.start_workflow("Invoice", invoice, id=invoice["id"], **SHORT_WORKFLOW)
    return invoice["id"]


@app.get("/invoices/{invoice}")
async def get_invoice_status(invoice: str) -> str:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        description = await app.state.temporal.get_workflow_handle(invoice).describe()
    return description.status.name


@app.put("/wallets/{customer}")
async def open_wallet(customer: str) -> None:
    await app.state.temporal.start_workflow(
        "Wallet", 0, id=f"wallet-{customer}", task_queue="orders", id_conflict_policy=WorkflowIDConflictPolicy.USE_EXISTING
    )


@app.post("/wallets/{customer}/top-ups")
async def top_up(customer: str, cents: int) -> int:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        return await app.state.temporal.get_workflow_handle(f"wallet-{customer}").execute_update("top_up", cents)
