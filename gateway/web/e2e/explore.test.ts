// These tests need an empty "triflow all" that drops the traces of /healthz, and send their own telemetry to it.
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { expectAccessible, openPage, startBrowser, waitForData } from "./browser";
import { unreadableText } from "./clipped";
import {
  call,
  droppedTrace,
  failedTrace,
  sendLogs,
  sendSpans,
  shopLogs,
  shopSpans,
  traceId,
} from "./explore-telemetry";

const url = process.env.TRIFLOW_URL;
const now = Date.now();
const threeDaysAgo = now - 3 * 86_400_000;

let browser: Browser;
let page: Page;
let errors: string[];

const api = async (path: string, tenant = "default") =>
  (await fetch(`${url}/api/v1/${path}`, { headers: { "X-Scope-OrgID": tenant } })).json();

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL and TRIFLOW_OTLP_URL must be set to the URLs of a running Triflow");

  await sendSpans(shopSpans(now));
  await sendLogs(shopLogs(now));
  await sendSpans(call(1, threeDaysAgo, 20, "archive", "cart"), "recording");
  browser = await startBrowser();

  await vi.waitFor(
    async () => {
      expect(await api("ledger")).toMatchObject({ tracesKept: "241", tracesDropped: "1" });
      expect(await api("ledger", "recording")).toMatchObject({ tracesKept: "1" });
      expect(await api("aggregate-logs")).toMatchObject({ groups: [{ count: "2234" }] });
    },
    { timeout: 40_000, interval: 250 },
  );
});
beforeEach(async () => {
  ({ page, errors } = await openPage(browser, new URL(url!).origin));
  await page.setViewportSize({ width: 1280, height: 800 });
  page.setDefaultTimeout(30_000);
});
afterEach(async () => {
  await page.context().close();
  expect(errors).toEqual([]);
});
afterAll(() => browser?.close());

const parameter = (name: string) => new URL(page.url()).searchParams.get(name);
const rows = (table: string) => page.getByRole("table", { name: table, exact: true }).locator("tbody tr");
const region = (name: string) => page.getByRole("region", { name, exact: true });
const facetValue = (facet: string, name: string) => region(`Facet ${facet}`).getByRole("link", { name, exact: true });

test("selecting a region of the heat map compares it with the rest, and lists its traces", async () => {
  await page.goto("/traces");
  const plot = page.getByRole("img", { name: "Heat map of trace durations" }).locator(".u-over");
  await plot.hover();

  const { x, y, width, height } = (await plot.boundingBox())!;
  await page.mouse.move(x + 1, y + 1);
  await page.mouse.down();
  await page.mouse.move(x + width - 1, y + height / 2, { steps: 3 });
  await page.mouse.up();

  await page.getByText("40 traces vs. 201 other traces").waitFor();
  await page.reload();
  await rows("Differences in frequency")
    .filter({ hasText: /plan=(enterprise.*100 %0 %|free.*0 %100 %)/ })
    .first()
    .waitFor();
  await expectAccessible(page);

  await page.getByRole("link", { name: "List", exact: true }).click();
  await page.getByText("40 traces, newest first").waitFor();
  await expect.poll(() => rows("Traces").count()).toBe(40);

  await page.getByRole("link", { name: "Clear the selection" }).click();
  await page.getByText("241 traces, newest first").waitFor();
  await page.getByRole("link", { name: "Select the slowest 17 %" }).press("Enter");
  await page.getByText("40 traces vs. 201 other traces").waitFor();
});

test("a facet of traces opens what it counts, and can be undone", async () => {
  await page.goto("/traces");
  await facetValue("Outcome", "With errors 1").click();
  await expect.poll(() => rows("Traces").allInnerTexts()).toEqual([expect.stringContaining("storefront")]);
  await facetValue("Outcome", "With errors 1").click();
  await facetValue("Outcome", "Without errors 240").click();
  await facetValue("Root service", "checkout 240").click();
  await page.getByText("240 traces, newest first").waitFor();

  await page.getByRole("combobox", { name: "Add a facet" }).pressSequentially("pla");
  await page.getByRole("option", { name: "plan", exact: true }).click();
  await facetValue("plan", "enterprise 40").click();
  await page.getByText("40 traces, newest first", { exact: true }).waitFor();
  expect(parameter("by")).toBe("plan");
});

test("a facet of logs opens what it counts", async () => {
  await page.goto("/logs?q=service=cart&by=zone");
  await facetValue("Service", "cart (shop, test) 33").click();
  await facetValue("zone", "west 11").click();
  await expect.poll(() => rows("Log records").count()).toBe(11);

  await page.goto("/logs");
  await facetValue("Severity", "error 1").click();
  await expect.poll(() => rows("Log records").allInnerTexts()).toEqual([expect.stringContaining("certificate")]);
});

test("facets have a row for an empty value, which omits the missing values", async () => {
  const start = Date.now() - 6000;
  const tiers: Record<string, string>[] = [{ tier: "" }, { tier: "" }, { tier: "gold" }, {}];

  await sendSpans(
    tiers.flatMap((attributes, i) => call(i + 1, start, 20, "web", "cart", { attributes })),
    "tiers",
  );
  await sendLogs(
    tiers.map((attributes) => ({ service: "web", time: start, body: "served", attributes })),
    "tiers",
  );
  await vi.waitFor(async () => expect(await api("ledger", "tiers")).toMatchObject({ tracesKept: "4" }), 30_000);

  for (const [path, table] of [
    ["/traces", "Traces"],
    ["/logs", "Log records"],
  ] as const) {
    await page.goto(`${path}?tenant=tiers&by=tier`);
    await facetValue("tier", "Empty 2").click();
    await expect.poll(() => rows(table).count()).toBe(2);
  }
});

test("new and growing templates are found among more than 1,000 others", async () => {
  await page.goto("/logs?view=templates");
  await page.getByRole("link", { name: /^All 1\s102$/ }).waitFor();
  await page.getByRole("button", { name: "Show more" }).click();
  await expect.poll(() => rows("Log templates").count()).toBe(200);

  await page.getByRole("link", { name: "New 1" }).click();
  await expect
    .poll(() => rows("Log templates").allInnerTexts())
    .toEqual([expect.stringContaining("certificate has expired")]);

  await page.getByRole("link", { name: "Growing 1" }).click();
  await rows("Log templates")
    .getByRole("link", { name: /^retrying the request/ })
    .click();
  await expect.poll(() => rows("Log records").count()).toBe(33);
});

test("the palette opens a service, a trace, a page and a search", async () => {
  await page.goto("/traces");
  await waitForData(page);
  const field = page.getByRole("combobox", { name: "Destination" });

  const open = async (text: string, option: RegExp) => {
    await page.keyboard.press("Control+k");
    await field.pressSequentially(text);
    await expect.poll(() => page.getByRole("dialog").getByRole("option").first().textContent()).toMatch(option);
    await page.keyboard.press("Enter");
    await field.waitFor({ state: "detached" });
  };

  await page.getByLabel("Search traces").focus();
  await open("cart", /^cart shop, test/);
  await page.getByRole("heading", { name: "cart (shop, test)" }).waitFor();
  await open(`00-${traceId(failedTrace)}-01`, /Trace$/);
  await page.getByRole("tree", { name: "Spans" }).waitFor();
  await open("map", /^Map/);
  await page.waitForURL("/map");

  await page.getByRole("button", { name: /^Go to/ }).click();
  await expectAccessible(page);
  await page.keyboard.press("Escape");
  await field.waitFor({ state: "detached" });

  await page.keyboard.press("Control+k");
  await field.pressSequentially("expired");
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await rows("Log records").getByText("certificate has expired").waitFor();
});

test("a failed trace shows its outcome, its peers and the frame of the application", async () => {
  await page.goto(`/traces/${traceId(failedTrace)}`);
  await page.getByText("Failed", { exact: true }).waitFor();
  await page.getByRole("treeitem", { name: /storefront GET → redis@cache/ }).waitFor();
  await page.getByRole("treeitem", { name: /storefront GET → tax/ }).waitFor();

  const frame = (await region("Span load").getByText("computeTax (/app/tax.js:88)").boundingBox())!;
  const drawer = (await region("Span load").boundingBox())!;
  const selected = (await page.getByRole("treeitem", { selected: true }).boundingBox())!;
  expect(drawer.width).toBeGreaterThan(1000);
  expect(frame.y + frame.height).toBeLessThan(800);
  expect(selected.y + selected.height).toBeLessThanOrEqual(drawer.y);

  await region("Span load").getByText("Stack trace").click();
  expect(await region("Span load").locator("mark").innerText()).toContain("at computeTax");
  await page.keyboard.press("Escape");
  await region("Span load").waitFor({ state: "detached" });
  expect((await region("Critical path").boundingBox())!.y).toBeLessThan(800);
});

test("a trace that sampling dropped says so", async () => {
  await page.goto(`/traces/${traceId(droppedTrace)}`);
  await page.getByText("Sampling dropped this trace").waitFor();
  await page.getByText(/Reason:.*probes/).waitFor();
  expect(await page.getByRole("alert").count()).toBe(0);

  await page.goto(`/traces/${traceId(9999)}`);
  await page.getByText("This trace is not stored").waitFor();
});

test("a live trace updates", async () => {
  const [root, client, server] = call(1, Date.now() - 900, 900, "checkout", "cart", { error: "timeout" });
  await sendSpans([{ ...server!, millis: 10, error: undefined }], "live");
  await expect.poll(() => api(`traces/${traceId(1)}`, "live")).toHaveProperty("summary");

  await page.goto(`/traces/${traceId(1)}?tenant=live`);
  await page.getByText("In progress").waitFor();

  await sendSpans([root!, client!], "live");
  await page.getByText("Failed", { exact: true }).waitFor();
  await page.getByRole("definition").getByText("900 ms").waitFor();
  await page.getByText(/^Live:/).waitFor({ state: "detached" });
});

test("every example of the query syntax works, and a service can be deselected", async () => {
  for (const path of ["/traces", "/logs"]) {
    await page.goto(path);
    await page.getByText("Query syntax").click();

    for (const example of await page.locator(".query-help a").all()) {
      await example.click();
      await expect.poll(() => page.locator("[data-search]").inputValue()).toBe(await example.innerText());
      await waitForData(page);
      expect(await page.getByRole("alert").allInnerTexts(), parameter("q")!).toEqual([]);
    }
  }

  await page.goto("/traces?q=service=cart AND status=error");
  await page.getByRole("combobox", { name: "Service" }).fill("");
  await rows("Traces").getByText("storefront").waitFor();
  expect(parameter("q")).toBe("status=error");
});

test("the state of a page survives a reload", async () => {
  await page.goto(`/traces/${traceId(1)}`);
  await page.getByLabel("Highlight critical path").check();
  await page.reload();
  expect(await page.getByLabel("Highlight critical path").isChecked()).toBe(true);

  await page.goto("/explore?expr=sum by (service_name) (traces_span_metrics_calls_total)");
  await rows("Series").getByRole("button", { name: /cart/ }).click();
  await page.reload();
  await rows("Series").getByRole("button", { name: /cart/, pressed: true }).waitFor();

  await page.goto("/");
  await page.getByLabel("Filter services").fill("storefront");
  await page.reload();
  await expect.poll(() => rows("Services").allInnerTexts()).toEqual([expect.stringContaining("storefront")]);
});

test("default ranges fit the data, and rows have dates", async () => {
  await page.goto("/traces");
  await region("Durations")
    .getByText(/^per (10|15) s$/)
    .waitFor();
  await page.goto("/traces?from=now-1h");
  await region("Durations").getByText("per 1 min").waitFor();

  await page.goto("/traces?tenant=recording");
  await page.getByText("No newer telemetry").waitFor();
  const day = new Date(threeDaysAgo).toLocaleDateString("en", { month: "short", day: "numeric" });
  await rows("Traces").filter({ hasText: "archive" }).getByText(day).waitFor();
});

test("failures are red in the charts of a service", async () => {
  await page.goto("/services/tax");

  const hasRed = (chart: string) =>
    region(chart)
      .locator("canvas")
      .evaluate((canvas: HTMLCanvasElement) => {
        const { data } = canvas.getContext("2d")!.getImageData(0, 0, canvas.width, canvas.height);

        return data.some(
          (red, i) => i % 4 === 0 && data[i + 3]! > 200 && red > 2 * data[i + 1]! && red > 2 * data[i + 2]!,
        );
      });

  await expect.poll(() => hasRed("Error rate")).toBe(true);
  expect(await hasRed("Request rate")).toBe(false);
});

test("the map has arrows, marks failing calls, dims the rest and zooms", async () => {
  // A silence would soon open an incident that affects all services, so the spans are new.
  const start = Date.now() - 6000;
  await sendSpans(
    [...call(1, start, 20, "web", "cart"), ...call(2, start, 20, "billing", "tax", { error: "no rate" })],
    "failing",
  );
  await page.goto("/map?tenant=failing");
  const graph = page.getByRole("group", { name: "Service graph" });
  await graph.getByText("100 % fail", { exact: true }).waitFor();
  expect(await graph.locator(".call[marker-end]").count()).toBe(2);

  const weightOf = (name: string) =>
    graph.locator("text", { hasText: name }).evaluate((e) => getComputedStyle(e).fontWeight);

  expect([await weightOf("tax"), await weightOf("cart")]).toEqual(["600", "450"]);

  const width = async () => (await graph.getByRole("link", { name: /^tax/ }).boundingBox())!.width;
  const before = await width();
  await page.getByRole("button", { name: "Zoom in on the graph" }).click();
  expect((await width()) / before).toBeCloseTo(1.4, 1);
  await page.getByRole("button", { name: "Fit the whole graph" }).click();
  expect(await width()).toBeCloseTo(before, 0);

  await graph.getByRole("link", { name: /^tax/ }).click();
  await page.getByRole("heading", { name: "tax (shop, test)" }).waitFor();
});

test("a typed label selects its service, and a short trace ID is explained", async () => {
  await page.goto("/traces");
  await page.getByRole("combobox", { name: "Service" }).fill("Cart (shop, test)");
  await page.keyboard.press("Enter");
  await expect.poll(() => parameter("q")).toBe('service="cart,namespace=shop,environment=test"');
  await rows("Traces").first().waitFor();

  await page.goto("/logs?q=0af76519");
  await page.getByText("enter all 32 digits").waitFor();
});

test("a name that two services share offers both", async () => {
  const inNamespace = (namespace: string, trace: number) =>
    call(trace, Date.now() - 6000, 20, "web", "db").map((span) => ({ ...span, namespace }));

  await sendSpans(inNamespace("eu", 1), "shared");
  await sendSpans(inNamespace("us", 2), "shared");

  await page.goto("/map?tenant=shared&focus=db");
  await expect.poll(() => region("Matching services").getByRole("button").count(), { timeout: 30_000 }).toBe(2);
  expect(await page.getByRole("group", { name: "Service graph" }).count()).toBe(0);

  // The names of a tenant are reused for 10 s.
  await vi.waitFor(async () => expect((await api("names:resolve?text=db", "shared")).suggestions).toHaveLength(2), {
    timeout: 30_000,
    interval: 500,
  });

  await page.goto("/services/db?tenant=shared");
  await page.getByRole("link", { name: "db (us, test)" }).click();
  await page.getByRole("heading", { level: 1, name: "db (us, test)" }).waitFor();
});

test("a map of six layers opens whole", async () => {
  const chain = ["storefront", "checkout", "order-queue", "shipping", "parcel-queue", "mailer"];
  await sendSpans(
    chain.slice(1).flatMap((callee, i) => call(i + 1, Date.now() - 6000, 20, chain[i]!, callee)),
    "chain",
  );
  await page.goto("/map?tenant=chain");

  const graph = page.getByRole("group", { name: "Service graph" });
  await expect.poll(() => graph.getByRole("link").count(), { timeout: 30_000 }).toBe(chain.length);

  const pane = (await graph.boundingBox())!;

  for (const node of await graph.getByRole("link").all()) {
    const { x, width } = (await node.boundingBox())!;
    expect(x).toBeGreaterThanOrEqual(pane.x);
    expect(x + width).toBeLessThanOrEqual(pane.x + pane.width);
  }
});

test("a focused map draws a new dependency, and opens the neighbors that it counts", async () => {
  await sendSpans(
    [...call(1, Date.now() - 6000, 20, "web", "cart"), ...call(2, Date.now() - 6000, 20, "mobile", "cart")],
    "map",
  );
  await page.goto("/map?tenant=map&focus=web");
  const graph = page.getByRole("group", { name: "Service graph" });
  await graph.getByRole("link", { name: /^cart/ }).waitFor();

  await sendSpans(call(3, Date.now() - 6000, 20, "web", "ads"), "map");
  await graph.getByRole("link", { name: /^ads/ }).waitFor();

  await graph.getByRole("link", { name: /^1 more/ }).click();
  await graph.getByRole("link", { name: /^mobile/ }).waitFor();
});

test.each([1280, 390])("at %i px, all text is readable and axe-core reports no violation", async (width) => {
  await page.setViewportSize({ width, height: 800 });

  for (const path of [
    "/",
    "/services/checkout",
    "/map?from=now-15m",
    "/instrumentation",
    "/traces?by=plan",
    `/traces/${traceId(failedTrace)}`,
    "/logs?q=service=cart",
    "/logs?view=templates&trend=new",
  ]) {
    await page.goto(path);
    await waitForData(page);
    expect(await unreadableText(page), path).toEqual([]);
    await expectAccessible(page);
  }
});
