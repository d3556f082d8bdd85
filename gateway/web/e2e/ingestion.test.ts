import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openPage, startBrowser } from "./browser";

const url = process.env.TRIFLOW_URL;
let browser: Browser;

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL must be set to the URL of a running Triflow");
  browser = await startBrowser();
});

afterAll(() => browser?.close());

test("getting started: the sample command sends a span", async () => {
  const { page, errors } = await openPage(browser, new URL(url!).origin);
  await page.goto("/ingestion");
  await page.getByText("No telemetry received yet").waitFor();
  const commands = page.locator(".commands pre");
  await commands.nth(1).waitFor();
  expect(await commands.nth(0).textContent()).toMatch(/^export OTEL_.* OTEL_EXPORTER_OTLP_ENDPOINT=http:\S+ /);
  const { stdout } = await promisify(execFile)("sh", ["-c", (await commands.nth(1).textContent())!]);
  expect(JSON.parse(stdout)).toEqual({});
  await page
    .getByRole("table", { name: "Senders" })
    .getByRole("row", { name: /my-service traces.* none / })
    .waitFor();
  expect(errors).toEqual([]);
});

test("shows the path, reason and payload of a rejected span", async () => {
  const { page, errors } = await openPage(browser, new URL(url!).origin);
  await sendFaultySpan("billing", "acme");
  await page.goto("/ingestion");
  const senders = page.getByRole("table", { name: "Senders" });
  // Senders that use an SDK report its name.
  await senders
    .getByRole("row", { name: /traces, go opentelemetry/ })
    .first()
    .waitFor();
  await page.goto("/ingestion?view=destinations");
  await page.getByRole("row", { name: /assembly Spans/ }).waitFor();
  await page.goto("/tenants");
  await page.getByRole("button", { name: "Switch tenant" }).click();
  await page.getByRole("textbox", { name: "Tenant" }).fill("acme");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Tenant: acme" }).waitFor();
  await page.goto("/ingestion?tenant=acme");
  await senders.getByRole("row", { name: /billing.* 1 span_id / }).waitFor();
  await senders.getByRole("link").click();

  const sample = page.getByRole("region", { name: "Latest rejected item" });
  await sample.getByText("resource_spans[0].scope_spans[0].spans[1].span_id").waitFor();
  await sample.getByText('"name": "GET /faulty"').waitFor();
  const quality = page.getByRole("region", { name: "Quality" });
  await quality.getByText("50 %").waitFor();

  await page.goto("/ingestion?view=faults&class=response&tenant=acme");
  await page.getByRole("row", { name: /Response validation acme\/billing.*spans\[1\]\.span_id/ }).waitFor();
  await page.goto("/tenants?tenant=acme");
  await page.getByRole("row", { name: /acme.*1 span_id/ }).waitFor();
  expect(errors).toEqual([]);
});

test("data flow connects producers to their destination", async () => {
  const { page, errors } = await openPage(browser, new URL(url!).origin);
  await page.goto("/ingestion?view=flow");
  await page.getByRole("link", { name: /^storefront, producer/ }).waitFor();
  await page.getByRole("link", { name: /^assembly, / }).focus();
  const highlighted = page.locator(".flow-box.is-highlighted");
  await highlighted.filter({ hasText: "storefront" }).waitFor();
  await highlighted.filter({ hasText: "assembly" }).waitFor();
  expect(await highlighted.filter({ hasText: /^logs/ }).count()).toBe(0);
  await page
    .getByRole("table", { name: "Edges" })
    .getByRole("row", { name: /storefront → traces/ })
    .waitFor();
  expect(errors).toEqual([]);
});

/** Sends one valid span and one whose ID is too short. */
async function sendFaultySpan(service: string, tenant: string): Promise<void> {
  const settings = await (await fetch(`${url}/api/v1/config`)).json();
  const address = settings.settings.find((s: { name: string }) => s.name === "ingestion-http").value;
  const now = BigInt(Date.now()) * 1_000_000n;

  const span = (name: string, spanId: string) => ({
    name,
    spanId,
    traceId: "0af7651916cd43dd8448eb211c80319c",
    startTimeUnixNano: String(now),
    endTimeUnixNano: String(now + 1_000_000n),
  });

  const resource = { attributes: [{ key: "service.name", value: { stringValue: service } }] };
  const spans = [span("GET /good", "b7ad6b7169203331"), span("GET /faulty", "b7ad")];

  const response = await fetch(`http://${address}/v1/traces`, {
    method: "POST",
    headers: { "Content-Type": "application/json", "X-Scope-OrgID": tenant },
    body: JSON.stringify({ resourceSpans: [{ resource, scopeSpans: [{ spans }] }] }),
  });

  expect(await response.json()).toMatchObject({ partialSuccess: { rejectedSpans: "1" } });
}
