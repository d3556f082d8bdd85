import type { Page } from "playwright-core";
import { expect, test, vi } from "vitest";
import type { ChartMetricsRequest } from "../src/gen/triflow/anomaly/v1/anomaly_pb";
import { duration } from "../src/model/time";
import { dragSecondHalf, expectAccessible, openPage, waitForData } from "./browser";
import { difference } from "./diff-fixtures";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";
import { type Handlers, RpcError } from "./server";

startSuite();

async function open(path: string, handlers: Handlers = {}): Promise<Page> {
  mock.handlers = { ...shopHandlers(), ...handlers };
  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await waitForData(page);
  return page;
}

const period = { from: "2026-01-02T10:00:00Z", to: "2026-01-02T10:01:00Z" };
const servicePath = `/services/cart?${new URLSearchParams(period)}`;
const parameters = (page: Page) => Object.fromEntries(new URL(page.url()).searchParams);

const facts = (page: Page) =>
  page.locator(".fact-signal").evaluateAll((all) => all.map((e) => e.textContent.trim().replace(/ +/g, " ")));

const texts = difference.facts.map(({ row, text }) => (row ? `${row.signal} ${row.quote}` : text));

test("lists facts as rows of plain text, loads more, and links them to their period", async () => {
  const page = await open("/diff");
  await page.getByText(difference.warnings[0]!).waitFor();
  expect(await facts(page)).toEqual(texts.slice(0, 3));
  expect(await page.locator(".fact .figure").allTextContents()).toEqual(["12", "12"]);
  expect(await page.locator(".is-notable").count()).toBe(2);
  expect(await page.locator(".fact-sparkline").count()).toBe(1);

  await page.getByRole("button", { name: "Show more" }).click();
  await expect.poll(() => facts(page)).toEqual(texts);

  await page.getByRole("region", { name: "Facts" }).getByRole("link", { name: "Failed requests" }).click();
  await expect.poll(() => parameters(page)).toEqual({ q: "service=cart operation=cart.Get status=error", ...period });
});

test("keeps the scope in the URL, and leaves the default period to the server", async () => {
  const diff = vi.fn((_: object) => ({ difference }));
  const page = await open("/diff?service=cart", { "DiagnosisService/Diff": diff });
  await page.getByLabel("Route").fill("/cart");
  await page.getByRole("combobox", { name: "Environment" }).fill("prod");
  await page.keyboard.press("Enter");

  const scope = { service: "cart", route: "/cart", environment: "prod" };
  await expect.poll(() => diff.mock.lastCall?.[0]).toMatchObject(scope);
  expect(diff.mock.lastCall?.[0]).not.toHaveProperty("endTime");
  await expect.poll(() => parameters(page)).toEqual(scope);
});

test("shows an error, and still lets the user select a period", async () => {
  const page = await open("/diff?from=now-7h", {
    "DiagnosisService/Diff": () => {
      throw new RpcError("invalid_argument", "invalid", { start_time: "must be at most 6 hours before end_time" });
    },
  });

  await page.getByRole("alert").getByText("at most 6 hours").waitFor();
  mock.handlers = shopHandlers();
  await dragSecondHalf(page.getByRole("img", { name: "Error rate" }));
  await page.getByText(difference.summary).waitFor();
});

test.each([
  ["triflow_log_records_total", "Error log rate"],
  ["db_locks", "cart db.locks"],
  ["unrelated", "No requests or logs to chart"],
])("has a chart if the only series is %s", async (metric, name) => {
  const series = [{ points: [{ time: difference.period.endTime, value: 1 }] }];

  const page = await open("/mutes", {
    "AnomalyService/ChartMetrics": (r) => ((r as ChartMetricsRequest).query.includes(metric) ? { series } : {}),
    "AssemblyService/GetFlameGraph": () => ({}),
  });

  await page.route("**/prometheus/**", (route) => route.fulfill({ json: { data: [metric] } }));
  await page.getByRole("link", { name: "Diff" }).click();
  await page.getByText("No kept traces").waitFor();
  await dragSecondHalf(page.getByRole("img", { name }));
  await expect.poll(() => parameters(page).from).toMatch(/^2026-01-02T09:5[56]/);
});

test("compares the traces of the period with the baseline", async () => {
  const frames = [{ serviceId: "cart", operation: "cart.Get", total: duration(900), baseTotal: duration(1) }];
  const graph = vi.fn((_: object) => ({ frames, traces: 40, baseTraces: 7 }));
  const page = await open("/diff?service=cart", { "AssemblyService/GetFlameGraph": graph });

  await page.getByRole("treeitem", { name: /900.ms.*vs. 1.ms in the baseline/ }).waitFor();
  expect(graph.mock.lastCall?.[0]).toMatchObject({
    traces: { query: "service=cart", ...difference.period },
    base: { query: "service=cart", ...difference.baseline[0] },
  });

  await page.getByText("Trace attributes").click();
  await page.getByText("40 traces vs. 7 baseline traces; duration 120 ms vs. 20 ms").waitFor();
  await page.getByText("80 ms vs. 4 ms").waitFor();
  await expectAccessible(page);

  await page
    .getByRole("row", { name: /host.name=db-3.*95.%.*30.%.*\+65.%/ })
    .getByRole("link")
    .click();
  await expect
    .poll(() => parameters(page))
    .toEqual({
      q: 'service=cart { span:service = "cart-db" && .host.name = text("db-3") }',
      ...period,
    });
});

test("a drag opens the view for the service of the chart, and zooms with Shift", async () => {
  const page = await open(servicePath);
  const chart = page.getByRole("img", { name: "Error rate of cart" });
  const secondHalf = { from: expect.stringMatching(/10:00:(29|30)Z/), to: period.to };

  await dragSecondHalf(chart);
  await page.getByText(difference.summary).waitFor();
  await expect.poll(() => parameters(page)).toEqual({ service: "cart", ...secondHalf });

  await page.goBack();
  await page.keyboard.down("Shift");
  await dragSecondHalf(chart);
  await expect.poll(() => parameters(page)).toEqual(secondHalf);
});

test("a chart opens the view by keyboard and by touch", async () => {
  const page = await open(servicePath);
  await page.getByRole("link", { name: "Diff for Error rate of cart" }).press("Enter");
  await page.getByText(difference.summary).waitFor();
  await expect.poll(() => parameters(page)).toEqual({ service: "cart", ...period });

  await page.goto(servicePath);
  const plot = page.locator(".chart .u-over").first();
  await plot.hover();
  const { x, y } = (await plot.boundingBox())!;
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [{ x: x + 20, y: y + 20 }] });
  await devtools.send("Input.dispatchTouchEvent", { type: "touchMove", touchPoints: [{ x: x + 120, y: y + 20 }] });
  await devtools.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
  await page.getByText(difference.summary).waitFor();
});

test("an alert shows its facts, or only a summary if it has no period", async () => {
  const alerts = [
    {
      id: "a",
      name: "Errors",
      serviceId: "cart",
      difference: { ...difference, services: ["cart"], routes: ["/cart"] },
    },
    { id: "b", name: "Latency", difference: { summary: "There is no telemetry." } },
  ];

  const page = await open("/alerts", { "AlertService/ListAlerts": () => ({ alerts }) });
  await page.getByText("There is no telemetry.").waitFor();
  expect(await facts(page)).toEqual(texts);
  await expectAccessible(page);

  await page.getByRole("link", { name: "Explore this period" }).click();
  await expect.poll(() => parameters(page)).toEqual({ service: "cart", route: "/cart", ...period });
});

test("declares and removes a link of the identity table", async () => {
  const page = await open("/identities");
  await page
    .getByRole("listitem")
    .filter({ hasText: /cart-db.*pg-exporter.*same address/ })
    .waitFor();

  await page.getByRole("button", { name: "Add link" }).click();
  await page.getByRole("combobox", { name: "Entity", exact: true }).fill("cart");
  await page.getByLabel("Relation").selectOption("depends on");
  await page.getByRole("combobox", { name: "Other entity", exact: true }).fill("ldap");
  await page.getByRole("button", { name: "Add", exact: true }).click();

  await page.getByRole("row", { name: "cart depends on ldap" }).getByRole("button", { name: "Remove" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
  await page.getByText("No stored links").waitFor();
});

test("the read role cannot change the identity table", async () => {
  const page = await open("/identities", {
    "CallerService/GetCaller": () => ({ name: "bo", role: "read", tenant: "default" }),
    "DiagnosisService/ListIdentities": () => ({ links: [{ id: "1", from: "cart", to: "ldap" }] }),
  });

  await page.getByText("ldap").waitFor();
  await expect.poll(() => page.getByRole("region", { name: "Stored links" }).getByRole("button").count()).toBe(0);
});
