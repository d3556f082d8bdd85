import { expect, test } from "vitest";
import { expectAccessible, openPage, waitForData } from "./browser";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";
import { RpcError } from "./server";
import { traceId } from "./trace-fixtures";

const paths = [
  "/",
  "/services/cart",
  "/map",
  "/changes",
  "/identities",
  "/diff?section=attributes",
  "/instrumentation?from=2026-01-02T09:00:00Z&to=2026-01-02T11:00:00Z",
  "/traces",
  ...["bottlenecks", "flame"].map((view) => `/traces?q=status=error&view=${view}`),
  `/traces/${traceId}?span=${"03".repeat(8)}`,
  ...["flame", "order", "diff", `diff&with=${"1".repeat(32)}`].map((view) => `/traces/${traceId}?view=${view}`),
  "/logs",
  `/logs?by=service&show=${"0e".repeat(16)}`,
  "/logs?view=templates",
  "/explore?expr=up",
  "/alerts",
  "/alerts?id=al1",
  "/mutes",
  "/anomalies",
  "/anomalies/a1",
  "/incidents",
  "/incidents/i1",
  "/diagnose",
  "/remediations",
  "/remediations/r1",
  "/ingestion",
  ...["flow", "destinations", "faults"].map((view) => `/ingestion?view=${view}`),
  "/ingestion/sender?signal=traces&sender_tenant=default&service=cart&sdk=go+opentelemetry+1.47.0&address=10.0.0.7&credential=c355dce9",
  `/sampling?trace=${traceId}&version=1`,
  ...["shadow", "agents"].map((view) => `/sampling?view=${view}`),
  "/settings",
  "/playbooks",
  "/tenants",
  "/cluster",
  "/system",
];

startSuite();

// This test runs axe-core twice for each view, which takes minutes on a busy machine.
test("all views are accessible and comply with the CSP", { timeout: 900_000 }, async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  for (const path of paths) {
    await page.goto(path);
    await waitForData(page);
    await expectAccessible(page).catch((caught) => errors.push(`${path}: ${(caught as Error).message}`));
  }

  expect(errors).toEqual([]);
});

test("views do not overflow narrow screens", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.setViewportSize({ width: 390, height: 800 });
  for (const path of paths) {
    await page.goto(path);
    await waitForData(page);

    const widths = await page.evaluate(() =>
      [document.documentElement, document.querySelector("main")!].map((e) => e.scrollWidth - e.clientWidth),
    );

    expect(widths, path).toEqual([0, 0]);
  }
});

test("all views render without data", async () => {
  mock.handlers = {};
  const { page, errors } = await openPage(browser, mock.url);
  for (const path of paths.filter((p) => !/^\/(incidents|remediations)\/./.test(p))) {
    await page.goto(path);
    await waitForData(page);
  }

  expect(errors).toEqual([]);
});

test("shows errors and recovers on retry", async () => {
  mock.handlers = {
    "*": () => {
      throw new RpcError("unavailable", "no leader yet");
    },
  };
  const { page } = await openPage(browser, mock.url);
  for (const path of paths) {
    await page.goto(path);
    await page.getByRole("alert").getByText("no leader yet").first().waitFor();
  }

  await page.goto("/system");
  await page.getByRole("alert").first().waitFor();
  mock.handlers = shopHandlers();
  await page.getByRole("button", { name: "Retry" }).first().click();
  await page.getByText("Balanced").waitFor();
});

test("finds the bottlenecks of search results", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/traces?q=status=error");
  await page.getByRole("link", { name: "Bottlenecks" }).click();
  await page.getByText("idle time").waitFor();
  await page.getByText("the slowest 2 of 40 traces").waitFor();
  await page.getByText("+45 % to +72 %").waitFor();
});

test("compares two selected traces", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/traces");
  const checkboxes = page.getByRole("checkbox");
  await checkboxes.first().check();
  await page.getByText("Select a second trace").waitFor();
  await checkboxes.nth(1).check();
  await page.getByRole("link", { name: "Compare traces" }).click();
  const rows = page.getByRole("table", { name: "Span comparison" }).locator("tbody tr");
  await rows.getByText("3 vs. 1").waitFor();
  expect(await rows.count()).toBe(3); // the unchanged "render" span is hidden
  await page.getByLabel("Show unchanged spans").check();
  await rows.getByText("render").waitFor();
  await page.getByRole("link", { name: "Change baseline" }).click();
  await page.getByRole("table", { name: "Traces" }).getByRole("link").first().click();
  await rows.first().waitFor();
  expect(errors).toEqual([]);
});

test("flame graph supports keyboard navigation, zoom and export", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto(`/traces/${traceId}`);
  await page.getByRole("link", { name: "Flame graph" }).click();
  const graph = page.getByRole("tree", { name: "Flame graph" });

  const activeLabel = () =>
    graph.evaluate((tree) =>
      document.getElementById(tree.getAttribute("aria-activedescendant")!)?.getAttribute("aria-label"),
    );

  await graph.press("ArrowDown");
  expect(await activeLabel()).toBe("cart cart.Get: total 100 ms (83 %), self 20 ms (17 %), 1×");
  await graph.press("ArrowDown");
  await graph.press("ArrowRight");
  expect(await activeLabel()).toMatch(/^\d merged frames: /);
  await graph.press("Enter");
  await graph.getByRole("treeitem", { name: "SELECT item 0" }).waitFor();
  await graph.press("Escape");
  await graph.getByRole("treeitem", { name: "SELECT cart" }).click();
  expect(await graph.getByRole("treeitem", { name: /merged/ }).count()).toBe(0);
  const file = page.getByRole("link", { name: "pprof" });
  expect(await file.getAttribute("href")).toBe(`/api/v1/traces/${traceId}/flame-graph?format=FLAME_FORMAT_PPROF`);
  expect(errors).toEqual([]);
});

test("shows the completeness of a trace in the list and in the details", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/traces");
  await page.getByRole("row", { name: /Incomplete/ }).waitFor();
  await page.getByText("some live traces are not shown").waitFor();
  await page.getByRole("link", { name: /GET \/cart.*cart-db/ }).click();
  await page.getByText("1 span has a missing parent").waitFor();
  await page.getByText("at least 1 missing, 75 % received").waitFor();
});

test("execution order links violations to their spans", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto(`/traces/${traceId}?view=order`);
  const sections = page.getByRole("table", { name: "Execution order" }).locator("tbody tr");
  await sections.getByText("Parallel").waitFor();
  expect(await sections.count()).toBe(1);
  const violations = page.getByRole("region", { name: "Ordering violations" });
  for (const [i, name] of ["SELECT cart", "cart.Get"].entries()) {
    await violations.getByRole("link", { name: "View span" }).nth(i).click();
    await page.getByRole("region", { name }).waitFor();
    await page.goBack();
  }

  expect(errors).toEqual([]);
});

test("charts show values on hover and follow the theme", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/explore?expr=up&from=2026-01-02T10:00:00Z&to=2026-01-02T10:00:20Z");
  const chart = page.locator(".chart-plot");
  await chart.locator(".u-over").hover();
  await page.getByText(/^10 at /).waitFor();
  const pixels = () => chart.locator("canvas").evaluate((canvas: HTMLCanvasElement) => canvas.toDataURL());
  const light = await pixels();
  await page.keyboard.press("d");
  await expect.poll(async () => (await pixels()) !== light).toBe(true);
  expect(errors).toEqual([]);
});

test("the map of 300 services draws the root cause and can focus on any service", async () => {
  const ids = ["cart-db", "cart", "frontend", ...Array.from({ length: 297 }, (_, i) => `service-${i}`)];

  const edges = ids
    .slice(3)
    .flatMap((serverId, i) => [2, 3, 5].map((n) => ({ clientId: ids[Math.floor(i / n)], serverId })));

  mock.handlers = {
    ...shopHandlers(),
    "AssemblyService/GetGraph": () => ({ services: ids.map((id) => ({ id, name: id })), edges }),
  };
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/map");
  await page.locator(".graph a", { hasText: /^cart,.*cause/ }).waitFor();
  expect(await page.locator(".map-node").count()).toBeLessThanOrEqual(30);
  expect(await page.getByRole("region", { name: "All services" }).getByText("100 of 300").count()).toBe(1);
  await page.getByRole("combobox", { name: "Focus on a service" }).fill("ice-296");
  await page.keyboard.press("Enter");
  await page.getByRole("region", { name: "Matching services" }).getByRole("button").press("Enter");
  await page.locator(".graph a", { hasText: "service-296" }).waitFor();
  expect(errors).toEqual([]);
});

test("shows service concurrency", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/services/cart");
  await page.getByText("peak 3").waitFor();
  const operations = page.getByRole("region", { name: "Operations" });
  await operations
    .getByRole("row", { name: /GET \/cart .*0.42\s*34 %/ })
    .first()
    .waitFor();
});

test("shows where requests spend time", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/services/cart");

  const section = page.getByRole("region", { name: "Where requests spend time" });
  await section.getByRole("img", { name: "cart-db: 80 %, cart: 20 %" }).waitFor();
  await section.getByRole("row", { name: /cart-db\s*pool from cart\s*80 ms\s*80 %\s*3/ }).waitFor();
  await section.getByRole("row", { name: /frontend GET \/checkout\s*100\s*150 ms\s*75 %\s*8/ }).waitFor();

  await section.getByRole("link", { name: "cart-db" }).click();
  await page.waitForURL(/\/services\/cart-db/);
});

test("labels and explains long-lived operations", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/services/cart");
  const operations = page.getByRole("region", { name: "Operations" });
  await operations.getByRole("row", { name: /changes\s*long-lived/ }).waitFor();
  await operations.getByText(/excluded from service latency/).waitFor();
  expect(await operations.getByText("long-lived", { exact: true }).count()).toBe(1);
});

test("links control flow faults to traces and shows their state", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/services/cart");
  await page.getByRole("link", { name: "Control flow" }).click();
  const row = page.getByRole("table", { name: "Control faults" }).getByRole("row", { name: /frontend → cart/ });
  await row.getByText("context dropped").waitFor();
  await row.getByRole("link", { name: traceId.slice(0, 8) }).click();
  const flow = page.getByRole("region", { name: "Control flow" });
  await flow.getByText("synchronous 2×, distributed 2×").waitFor();
  await flow.getByText("kept: an error").waitFor();
  expect(await flow.getByText("pending").count()).toBe(2);
  expect(errors).toEqual([]);
});

test("supports keyboard-only navigation", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/");
  await page.getByRole("table", { name: "Services" }).waitFor();
  await page.keyboard.press("g");
  await page.keyboard.press("i");
  await page.getByRole("list", { name: "Pages" }).waitFor();
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("region", { name: "Cause", exact: true }).waitFor();
  await page.getByRole("button", { name: "Approve plan" }).waitFor();
  await page.keyboard.press("a");
  await page.getByRole("dialog", { name: "Approve this plan?" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Keyboard" }).waitFor();
});

test("polls when live updates are unavailable", async () => {
  mock.handlers = {};
  mock.streams = false;
  const { page } = await openPage(browser, mock.url);
  await page.goto("/incidents");
  await page.getByText("No incidents").waitFor();
  await page.getByRole("status").getByText("Polling").waitFor();
  mock.handlers = shopHandlers();
  await page.getByRole("list", { name: "Pages" }).waitFor();
  mock.streams = true;
});

test("signs in and out in all tabs, and does not ask a signed-in user for a name", async () => {
  let signedIn = false;
  mock.handlers = {
    ...shopHandlers(),
    "CallerService/GetCaller": () => {
      if (!signedIn) throw new RpcError("unauthenticated", "missing token");
      return { name: "ann", role: "operate", tenant: "default" };
    },
  };
  const { page } = await openPage(browser, mock.url);
  const context = page.context();
  await context.route("/auth/providers", (route) =>
    route.fulfill({ json: { providers: [{ name: "Example", url: "/auth/login?issuer=x" }], error: "" } }),
  );
  await context.route("/auth/session", (route) => {
    const isSignOut = route.request().method() === "DELETE";
    signedIn = !isSignOut && route.request().headers().authorization === "Bearer secret";
    return route.fulfill(signedIn || isSignOut ? { status: 204 } : { status: 401, json: { message: "invalid token" } });
  });
  const other = await context.newPage();
  await other.goto("/incidents");
  await other.getByRole("dialog", { name: "Sign in" }).waitFor();
  await page.goto("/sampling?view=shadow");
  expect(await page.getByRole("link", { name: "Sign in with Example" }).getAttribute("href")).toBe(
    "/auth/login?issuer=x&return_to=%2Fsampling%3Fview%3Dshadow",
  );
  await page.getByLabel("Token").fill("wrong");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText("invalid token").waitFor();
  await expectAccessible(page);
  await page.getByLabel("Token").fill("secret");
  await page.getByRole("button", { name: "Sign in with a token" }).click();
  await other.getByRole("button", { name: "ann" }).waitFor();

  const identified = page.waitForResponse(/GetCaller$/);
  await page.getByRole("button", { name: "Promote to active" }).click();
  await identified;
  await page.getByRole("dialog").getByRole("button", { name: "Apply" }).waitFor();
  expect(await page.getByLabel("Your name").count()).toBe(0);

  await other.getByRole("button", { name: "ann" }).click();
  await other.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("dialog", { name: "Sign in" }).waitFor();
});
