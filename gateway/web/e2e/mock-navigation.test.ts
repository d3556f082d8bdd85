import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { ChangeKind } from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import { timestamp } from "../src/model/time";
import { openPage, waitForData } from "./browser";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";
import { remediationHandlers, rollbackPlan } from "./remediation-fixtures";
import { type Handlers, RpcError } from "./server";
import { traceId } from "./trace-fixtures";

startSuite();

async function open(path: string, handlers: Handlers = shopHandlers()): Promise<Page> {
  mock.handlers = handlers;
  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await waitForData(page);
  return page;
}

const sidebar = (page: Page) => page.getByRole("navigation", { name: "Pages" });

test("all places fit on a phone and have shortcuts", async () => {
  const page = await open("/system");
  await page.setViewportSize({ width: 390, height: 800 });
  expect(await sidebar(page).getByRole("link").count()).toBe(7);

  const keys = { Incidents: "i", Diff: "d", Services: "s", Traces: "t", Logs: "l", Metrics: "m", Settings: "," };
  for (const [name, key] of Object.entries(keys)) {
    await page.keyboard.press("g");
    await page.keyboard.press(key);

    const box = (await sidebar(page).locator("[aria-current]", { hasText: name }).boundingBox())!;
    expect(box.x, name).toBeGreaterThanOrEqual(0);
    expect(box.x + box.width, name).toBeLessThanOrEqual(390);
  }
});

test("shows the tenant only if there are several, and switches it under Settings", async () => {
  const page = await open("/tenants");
  const button = page.getByRole("button", { name: "Tenant: default" });
  await button.waitFor();

  mock.handlers["IngestionService/ListTenants"] = () => ({
    tenants: [{ name: "default", accepted: 1n }, { name: "(other)" }],
  });
  await page.reload();
  await page.getByRole("table", { name: "Tenants" }).waitFor();
  await page.getByRole("button", { name: "Switch tenant" }).click();
  await page.getByRole("textbox", { name: "Tenant" }).fill("acme");
  expect(await button.count()).toBe(0);

  const scoped = page.waitForRequest((r) => r.url().endsWith("/GetGraph") && r.headers()["x-scope-orgid"] === "acme");
  await page.keyboard.press("Enter");
  await scoped;
});

test("distinguishes no telemetry from telemetry outside the time range", async () => {
  const page = await open("/", {});
  await page.getByText("No telemetry received yet").waitFor();
  expect(await page.getByText("No open incidents").count()).toBe(0);

  mock.handlers = { "AssemblyService/SearchTraces": shopHandlers()["AssemblyService/SearchTraces"]! };
  await page.reload();
  await page.getByRole("link", { name: "Show that time" }).click();
  expect(new URL(page.url()).searchParams.get("to")).toBe("2026-01-02T10:00:40Z");
  expect(await page.getByText("No telemetry received yet").count()).toBe(0);
});

test("a service has its incidents and the changes of every source", async () => {
  const time = timestamp(Date.parse("2026-01-02T10:00:00Z"));
  const object = { kind: "Deployment", namespace: "shop", name: "cart" };
  const data = { case: "stringValue", value: JSON.stringify({ object, targets: [object], manager: "helm" }) };

  const edit = {
    time,
    body: "spec.replicas from 2 to 0",
    attributes: [{ key: "triflow.k8s.data", value: { value: data } }],
  };

  const page = await open("/services/cart?from=2026-01-02T09:00:00Z&to=2026-01-02T11:00:00Z", {
    ...shopHandlers(),
    "DiagnosisService/ListChanges": () => ({ changes: [{ time, kind: ChangeKind.FLAG, serviceId: "cart" }] }),
    "LogsService/SearchLogs": () => ({ logs: [edit] }),
  });

  await page.getByRole("list", { name: "Incidents" }).getByText("of requests to frontend fail").waitFor();
  const changes = page.getByRole("region", { name: "Changes" });
  const rows = changes.locator("tbody td:first-child");
  await rows.first().waitFor();
  expect(await rows.allTextContents()).toEqual([
    "deploy 2.0 from 1.9",
    "flag ",
    "Deployment edit spec.replicas from 2 to 0 · by helm",
  ]);

  mock.handlers["LogsService/SearchLogs"] = () => {
    throw new RpcError("unavailable", "no replica");
  };

  await page.reload();
  await changes.getByText("Kubernetes edits are unavailable: no replica").waitFor();
  expect(await rows.count()).toBe(2);
});

test("a trace opens at its deepest failed span, unless the URL selects one", async () => {
  const page = await open(`/traces/${traceId}`);
  const selected = page.getByRole("treeitem", { selected: true });
  expect(await selected.textContent()).toContain("SELECT cart");

  await page.getByRole("button", { name: "Close" }).click();
  await selected.waitFor({ state: "detached" });

  await page.goto(`/traces/${traceId}?span=${"02".repeat(8)}`);
  expect(await selected.textContent()).toContain("cart.Get");
});

test("the approval dialog names the environment and the namespace", async () => {
  const plan = { ...rollbackPlan(), serviceId: "cart,namespace=store,environment=production" };
  const page = await open("/remediations/r1", { ...shopHandlers(), ...remediationHandlers([plan]) });

  await page.getByRole("button", { name: "Approve plan" }).click();
  expect(await page.getByRole("dialog").textContent()).toContain("EnvironmentproductionNamespacestore");
});

test("the address and the links of every page have the tenant", async () => {
  const page = await open("/");
  const [request] = await Promise.all([page.waitForRequest(/GetService$/), page.goto("/services/cart?tenant=acme")]);
  expect(request.headers()["x-scope-orgid"]).toBe("acme");
  expect(await page.locator("a.brand").getAttribute("href")).toBe("/?tenant=acme");

  await page.keyboard.press("g");
  await page.keyboard.press("l");
  await page.waitForURL("/logs?tenant=acme");

  const [unscoped] = await Promise.all([page.waitForRequest(/GetService$/), page.goto("/services/cart")]);
  expect(unscoped.headers()["x-scope-orgid"]).toBeUndefined();
});

test("links to Tenants and Cluster only if there are several", async () => {
  const page = await open("/settings");
  const links = page.getByRole("navigation", { name: "Settings" }).getByRole("link", { name: /Tenants|Cluster/ });
  await links.nth(1).waitFor();

  mock.handlers["IngestionService/ListTenants"] = () => ({ tenants: [{ name: "default", accepted: 1n }] });
  mock.handlers["SamplingService/GetCluster"] = () => ({ voters: [{ nodeId: "a" }] });
  await Promise.all([page.waitForResponse(/GetCluster/), page.reload()]);
  await page.getByRole("status").getByText("Live").waitFor();
  expect(await links.count()).toBe(0);
});

test("leads from an empty list of incidents to the gaps and pods of a service", async () => {
  const page = await open("/incidents", { ...shopHandlers(), "DiagnosisService/ListIncidents": () => ({}) });
  await page.getByRole("link", { name: "Span names contain IDs" }).click();
  await page.getByRole("row", { name: "cart No Yes Partly Yes Unknown" }).getByRole("link").click();
  await page.getByRole("region", { name: "Instrumentation" }).getByText("Name spans after the route.").waitFor();

  await page.getByRole("heading", { name: "Pods" }).click();
  await page.getByRole("row", { name: /cart-0 host node-1/ }).waitFor();
});

test.each<[string, string, Handlers]>([
  ["Past data", "/incidents?from=now-2h&to=now-1h", {}],
  ["No new data", "/incidents", { "AssemblyService/ListEntities": () => ({}) }],
  [
    "Delayed",
    "/incidents",
    { "DiagnosisService/ListIncidents": () => ({ analyzedTime: timestamp(Date.now() - 300_000) }) },
  ],
])("says %s instead of Live", async (label, path, handlers) => {
  const page = await open(path, { ...shopHandlers(), ...handlers });
  await page.getByRole("status").getByText(label).waitFor();
});

test("is not live while the stream is silent or a request hangs", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  const status = page.getByRole("status");

  await page.clock.install();
  await page.goto("/incidents/i1");
  await status.getByText("Live").waitFor();

  await page.route(/\/Watch$/, () => undefined);
  await page.clock.fastForward(20_000);
  await status.getByText("Polling").waitFor();

  await page.route(/\/GetIncident$/, () => undefined);
  await page.waitForRequest(/\/GetIncident$/);
  await page.clock.fastForward(20_000);
  await status.getByText("Out of date").waitFor();
});
