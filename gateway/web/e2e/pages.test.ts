// These tests need a "triflow all --demo" that has had the bad-deploy incident. If TRIFLOW_SCREENSHOTS
// names a directory, a screenshot of each view is saved there.
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { dragSecondHalf, expectAccessible, openPage, startBrowser, waitForData } from "./browser";

const url = process.env.TRIFLOW_URL;
const poll = <T>(get: () => T) => expect.poll(get, { timeout: 60_000 });
let browser: Browser;
let page: Page;
let errors: string[];

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL must be set to the URL of a running demo");
  browser = await startBrowser();
});
beforeEach(async () => {
  ({ page, errors } = await openPage(browser, new URL(url!).origin));
});
afterEach(async () => {
  await page.context().close();
  expect(errors).toEqual([]);
});
afterAll(() => browser?.close());

/** Returns the first item of a list in the REST API. */
async function firstOf(path: string, list: string): Promise<Record<string, string>> {
  return (await (await page.request.get(`/api/v1/${path}`)).json())[list][0];
}

const parameter = (name: string) => new URL(page.url()).searchParams.get(name);
const rows = (table: string) => page.getByRole("table", { name: table, exact: true }).locator("tbody tr");

test("every page loads without errors, is accessible in both themes and works by keyboard", async () => {
  const trace = (await firstOf("traces?status=STATUS_FILTER_ERROR&settled_only=true", "traces")).traceId;

  const views = {
    services: "/",
    service: "/services/checkout",
    dependency: "/services/bank.example?from=0",
    map: "/map?from=now-1h&to=now-1s",
    instrumentation: "/instrumentation",
    changes: "/changes",
    traces: "/traces?q=status=error",
    diff: "/diff?service=checkout&from=now-1m&section=attributes",
    identities: "/identities",
    trace: `/traces/${trace}`,
    logs: "/logs?by=service.version",
    templates: "/logs?view=templates",
    "metric-list": "/explore",
    metrics: '/explore?expr=triflow_service_error_ratio{service="checkout"}&from=now-5m',
    alerts: "/alerts",
    mutes: "/mutes",
    anomalies: "/anomalies",
    anomaly: `/anomalies/${encodeURIComponent((await firstOf("anomalies?service=checkout", "anomalies")).id!)}`,
    incidents: "/incidents",
    incident: `/incidents/${(await firstOf("incidents?service=checkout", "incidents")).id}`,
    diagnose: "/diagnose",
    remediations: "/remediations",
    plan: `/remediations/${(await firstOf("remediations", "remediations")).id}`,
    notifications: "/settings",
    playbooks: "/playbooks",
    ingestion: "/ingestion",
    sampling: "/sampling",
    system: "/system",
  };

  page.on("response", (r) => r.status() >= 400 && errors.push(`${r.status()} from ${r.url()}`));
  for (const [name, path] of Object.entries(views)) {
    await page.goto(path);
    await waitForData(page);
    expect(await page.getByRole("alert").allInnerTexts(), path).toEqual([]);
    const directory = process.env.TRIFLOW_SCREENSHOTS;
    await expectAccessible(
      page,
      (theme) => directory && page.screenshot({ path: join(directory, `${name}-${theme}.png`) }),
    ).catch((caught) => errors.push(`${path}: ${(caught as Error).message}`));
    for (const key of ["Tab", "Enter", "Tab"]) await page.keyboard.press(key); // the skip link
    expect(
      await page.evaluate(
        () => !!document.querySelector("main :focus-visible") || !document.querySelector("main :is(a, button, input)"),
      ),
      path,
    ).toBe(true);
  }
}, 900_000);

test("the time range is shared by pages, kept in the URL and zoomed by dragging with Shift", async () => {
  await page.goto("/services/checkout");
  await waitForData(page);
  await page.keyboard.press("t");
  await page.getByRole("button", { name: "Last 5 minutes" }).press("Enter");
  await page.keyboard.down("Shift");
  await dragSecondHalf(page.getByRole("img", { name: "Error rate of checkout" }));
  await page.keyboard.up("Shift");
  await poll(() => parameter("from")).toMatch(/Z$/);
  const range = [parameter("from")!, parameter("to")!];
  expect(Date.parse(range[1]!) - Date.parse(range[0]!)).toBeCloseTo(150_000, -4);

  await page.getByRole("link", { name: "Traces for Request rate of checkout" }).click();
  await rows("Traces").first().waitFor();
  expect([parameter("q"), parameter("from"), parameter("to")]).toEqual([expect.stringContaining("checkout"), ...range]);
  await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Incidents" }).click();
  await page.getByRole("heading", { level: 1, name: "Incidents" }).waitFor();
  expect([parameter("from"), parameter("to")]).toEqual(range);

  await page.getByRole("button", { name: /^Time range/ }).click();
  await page.getByLabel("From").fill("last night");
  await page.keyboard.press("Enter");
  await page.getByText('"last night" is not a time').waitFor();
  await page.getByLabel("From").fill("now-2d");
  await page.getByLabel("To", { exact: true }).fill("now-1d");
  await page.keyboard.press("Enter");
  await page.getByText("No incidents in this time range").waitFor();
});

test("the query bar completes, searches and locates errors", async () => {
  await page.goto("/traces");
  const bar = page.getByRole("combobox", { name: "Search traces" });
  for (const [typed, option] of [
    ["serv", /^service Service/],
    ["check", "checkout"],
  ] as const) {
    await bar.pressSequentially(typed);
    await page.getByRole("listbox").getByRole("option", { name: option }).waitFor();
    await bar.press("ArrowDown");
    await bar.press("Enter");
  }

  await bar.pressSequentially("status=error");
  await bar.press("Enter");
  expect(parameter("q")).toBe("service=checkout status=error");
  await rows("Traces").first().getByRole("link").first().click();
  const drawer = page.getByRole("region", { name: /^Span / });
  await drawer.waitFor();
  await page.keyboard.press("Escape");
  await drawer.waitFor({ state: "detached" });
  await page.keyboard.press("Escape");
  await poll(() => parameter("q")).toBe("service=checkout status=error");

  const search = async (text: string) => {
    await bar.fill(text);
    await bar.press("Enter");
  };

  await search("service=checkout duration>500");
  await page.getByRole("alert").getByText("Invalid query at character 27").waitFor();
  expect(await page.getByRole("alert").locator("mark").textContent()).toBe("5");
  await expectAccessible(page);
  await search("servce=checkout");
  await page.getByText(/servce is neither a built-in field nor an attribute/).waitFor();

  for (const [path, table] of [
    ["/traces", "Traces"],
    ["/logs", "Log records"],
  ] as const) {
    await page.goto(path);
    await page.goto(
      `${path}?q=${encodeURIComponent((await page.locator("[data-search]").getAttribute("placeholder"))!)}`,
    );
    await rows(table).first().waitFor();
  }
});

test("the instrumentation of the demo has no defects", async () => {
  await page.goto("/instrumentation?service=checkout");
  await page.getByRole("row", { name: /checkout.* Yes Yes Yes Yes$/ }).waitFor();
});

test("the live tail adds records until it is paused", async () => {
  await page.goto("/logs?view=tail&q=service=checkout");
  const newest = () => rows("Log records").first().locator("time").getAttribute("datetime");
  const before = await newest();
  await poll(newest).not.toBe(before);
  expect(new Set(await rows("Log records").locator("td:nth-child(3)").allInnerTexts()).size).toBe(1);
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("region", { name: "Record", exact: true }).waitFor();
  await page.getByRole("button", { name: "Resume" }).waitFor();
});

test("the live tail of spans adds matching spans until one is expanded", async () => {
  await page.goto("/traces?q=service=checkout");
  await page.getByRole("link", { name: "Live tail" }).click();
  const newest = () => rows("Spans").first().locator("a[data-row]").getAttribute("href");
  const before = await newest();
  await poll(newest).not.toBe(before);
  expect(new Set(await rows("Spans").locator("strong").allInnerTexts()).size).toBe(1);

  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("region", { name: "Span", exact: true }).waitFor();
  await page.getByRole("button", { name: "Resume" }).waitFor();
  await expectAccessible(page);

  await page.getByLabel("Search traces").fill("root.service=checkout");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText("root span").first().waitFor();
});

test("the metrics explorer completes PromQL and links a series to its traces", async () => {
  await page.goto("/explore?from=now-15m");
  const bar = page.getByRole("combobox", { name: "PromQL query" });
  await bar.fill("service_error_r");
  await page.getByRole("option", { name: "triflow_service_error_ratio" }).click();
  await bar.pressSequentially("{service=");
  await page.getByRole("option", { name: "checkout" }).click();
  await bar.press("Enter");
  await page.getByRole("alert").getByText("Invalid query at character").waitFor();
  await bar.pressSequentially("}");
  await bar.press("Enter");
  await page.getByRole("link", { name: "Traces for the query" }).click();
  expect(parameter("q")).toMatch(/^service="checkout,.+" status=error$/);
  await rows("Traces").first().waitFor();
});

test("the service page and the map show the deploy and the root cause", async () => {
  await page.goto("/services/checkout?from=now-7d");
  await rows("Changes").getByText("deploy 3.3.0").waitFor();
  await rows("Versions").getByText("3.3.0").waitFor();
  await rows("Instances").first().waitFor();
  await rows("Dependencies").getByText("payment").waitFor();
  await page.goto("/map?from=now-1h&to=now-1s");
  await page.locator(".map-node.is-cause", { hasText: /checkout.*p90.*cause/ }).waitFor();
  await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Services" }).click();
  await rows("Services")
    .filter({ hasText: /checkout.*cause/ })
    .waitFor();
});
