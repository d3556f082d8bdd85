import type { Locator, Page } from "playwright-core";
import { expect, test, vi } from "vitest";
import type { ChartMetricsRequest } from "../src/gen/triflow/anomaly/v1/anomaly_pb";
import { IncidentState, Severity } from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import { timestamp } from "../src/model/time";
import { dragSecondHalf, expectAccessible, openPage, waitForData } from "./browser";
import { shopHandlers } from "./fixtures";
import { selectAction } from "./incident-workflow";
import { browser, mock, startSuite } from "./mock-suite";
import { remediationHandlers, rollbackPlan } from "./remediation-fixtures";
import type { Handlers } from "./server";
import { deployView, oldView, tiedView } from "./view-fixtures";

startSuite();

const at = (seconds: number) => timestamp(Date.parse("2026-01-02T10:00:00Z") + 1000 * seconds);
const period = { from: "2026-01-02T10:00:20Z", to: "2026-01-02T10:01:00Z" };
const phone = { width: 390, height: 844 };

const parameters = (page: Page) => Object.fromEntries(new URL(page.url()).searchParams);
const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const box = async (element: Locator) => (await element.boundingBox())!;

function incidentWith(fields: object): object {
  const { incident } = shopHandlers()["DiagnosisService/GetIncident"]!({} as never) as { incident: object };
  return { ...incident, ...fields };
}

/** Opens a page, by default without plans. */
async function open(path: string, handlers: Handlers = {}): Promise<Page> {
  mock.handlers = { ...shopHandlers(), ...remediationHandlers([]), ...handlers };
  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await waitForData(page);
  return page;
}

function openView(view: object, handlers: Handlers = {}): Promise<Page> {
  const incident = incidentWith({ view });
  return open("/incidents/i1", { "DiagnosisService/GetIncident": () => ({ incident }), ...handlers });
}

test("shows the impact, the cause, the step, the chart and the path on the first screen", async () => {
  const page = await open("/incidents/i1");

  const parts = {
    Impact: /48% of requests to frontend fail.*Status 502.*customer.id=acme.*0 of 100.*96 of 200/s,
    Cause: /Likely cause.*Version 2.0 of cart since.*<b>currency<\/b>.*cart.js:12.*began with.*Missing: No replica/s,
    "Next step": /Roll back cart to 1.9/,
    "Requests to frontend": /Succeeded.*Slow.*Failed.*cart Version 2.0.*Page at.*Before.*Now/s,
    "Path to the cause": /Clients.*96 of 200 requests fail.*frontend.*ads works.*calls fail.*cart Likely cause/s,
  };

  for (const [name, text] of Object.entries(parts)) {
    expect(await region(page, name).textContent()).toMatch(text);

    const { y, height } = await box(region(page, name));
    expect(y + height, name).toBeLessThan(900);
  }

  await region(page, "No plan").getByText("No playbook matches.").waitFor();
  expect(await page.getByRole("link", { name: "Commit" }).getAttribute("href")).toBe(
    "https://git.example/cart/commit/4f2a",
  );
  expect(await page.locator("main").textContent()).not.toMatch(/harm|owner|entry request/i);
});

test("loads the shipped fonts", async () => {
  const page = await open("/incidents/i1");

  const loaded = () =>
    page.evaluate(() => [...document.fonts].filter((f) => f.status === "loaded").map((f) => f.family));

  await expect.poll(loaded).toEqual(expect.arrayContaining(["Inter Variable", "JetBrains Mono Variable"]));
});

test("unfolds the routes, the effects, a message and the full error", async () => {
  const page = await open("/incidents/i1");
  expect(await page.locator(".fact").count()).toBe(4);

  await page.getByRole("button", { name: "Show routes" }).click();
  await page.getByRole("link", { name: /^POST \/cart/ }).waitFor();
  await page.getByRole("button", { name: "2 facts frontend fails." }).click();
  await page.getByRole("link", { name: /^cart-db Locks before 1 now 38/ }).waitFor();
  await page.getByText("Raised a page as warning").click();
  await page.getByText("Text of the page").waitFor();

  for (const summary of await page.locator(".fold > summary").all()) await summary.click();
  await page.getByText("Calls per request did not rise.").waitFor();
  await expectAccessible(page);

  await page.getByRole("button", { name: "Full error" }).click();
  await page.getByRole("dialog").getByText("DecodeError: record 7").waitFor();
});

test("opens the data of a row, of the step and of a dragged period", async () => {
  const page = await open("/incidents/i1");

  await region(page, "Facts")
    .getByRole("link", { name: /^cart Failed requests/ })
    .click();
  await expect.poll(() => parameters(page)).toEqual({ q: "service=cart operation=cart.Get status=error", ...period });

  await page.goBack();
  await page.getByRole("link", { name: "Open the logs" }).click();
  await expect.poll(() => parameters(page)).toEqual({ q: "service=cart template=0e", ...period });

  await page.goBack();
  await page.getByRole("link", { name: "Explore this period" }).click();
  await expect.poll(() => parameters(page)).toEqual(period);

  await page.goBack();
  await dragSecondHalf(page.getByRole("img", { name: "Requests to frontend" }));
  await expect.poll(() => parameters(page)).toEqual({ from: expect.stringMatching(/10:00:(29|30)Z/), to: period.to });
});

test("shows the counts of a bar on hover", async () => {
  const page = await open("/incidents/i1");
  await page.getByRole("img", { name: "Requests to frontend" }).hover();

  await expect
    .poll(() => page.locator(".bar-legend li").allInnerTexts())
    .toEqual(["Succeeded 11", "Slow 2", "Failed 12"]);
});

test("confirms the second of two candidates", async () => {
  const submit = vi.fn((_: object) => ({}));
  const page = await openView(tiedView(at), { "DiagnosisService/SubmitFeedback": submit });
  expect(await region(page, "Cause").textContent()).toMatch(/A Version 2.0.*B cart-db is slow.*Locks.*38/s);

  await page.getByRole("button", { name: "B", exact: true }).click();
  await page.getByRole("button", { name: "Save" }).click();
  await expect
    .poll(() => submit.mock.lastCall?.[0])
    .toMatchObject({ service: "cart-db", faultType: "slow_dependency" });
});

test("omits the parts that a view lacks", async () => {
  const page = await openView(oldView(at));

  await region(page, "Facts").getByText("has sent no spans").waitFor();
  await page.getByRole("button", { name: "Name the cause" }).waitFor();
  expect(await page.locator(".answer-next > *, .bar-chart, .path, .fact-sparkline").count()).toBe(0);
});

test("a phone shows the impact, the cause and the error before any action", async () => {
  const page = await open("/incidents/i1", remediationHandlers([rollbackPlan()]));
  await page.setViewportSize(phone);

  const error = await box(page.locator(".support-error"));
  const approve = await box(page.getByRole("button", { name: "Approve plan" }));
  expect(error.y + error.height).toBeLessThan(Math.min(approve.y, phone.height));
  expect(await page.getByRole("button", { name: /^(Acknowledge|Resolve|Mute|Yes)$/ }).count()).toBe(0);

  await selectAction(page, "Acknowledge");
  await page.getByRole("dialog", { name: "Acknowledge this incident?" }).waitFor();
});

test("Escape closes the menu and stays on the page", async () => {
  const page = await open("/incidents/i1");
  await page.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("button", { name: "Export" }).focus();
  await expectAccessible(page);

  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Export" }).waitFor({ state: "hidden" });
  expect(new URL(page.url()).pathname).toBe("/incidents/i1");
});

/** Serves an open and a resolved page, a notice, and 10 requests per second of which one fails. */
function listHandlers(): Handlers {
  const resolved = { live: false, state: IncidentState.RESOLVED, messages: [] };

  const incidents = [
    incidentWith({ live: false, severity: Severity.CRITICAL }),
    incidentWith({ ...resolved, id: "i2", startTime: at(-600), endTime: at(-515), view: tiedView(at) }),
    incidentWith({
      ...resolved,
      id: "i3",
      startTime: at(-900),
      endTime: at(-860),
      view: oldView(at),
      severity: Severity.INFO,
    }),
  ];

  const valueFor = (query: string) => {
    if (query.includes("histogram_quantile")) return 0.1;
    if (query.includes("histogram_fraction")) return 0.3;
    return query.includes("failed_total") ? 1 : 10;
  };

  return {
    "DiagnosisService/ListIncidents": () => ({ incidents, analyzedTime: timestamp(Date.now()) }),
    "AnomalyService/ChartMetrics": (request) => {
      const value = valueFor((request as ChartMetricsRequest).query);
      return { series: [{ points: [-600, -300, 0].map((seconds) => ({ time: at(seconds), value })) }] };
    },
  };
}

test("lists pages and notices below their timeline", async () => {
  const page = await open("/incidents", listHandlers());
  const rows = (name: string) => page.getByRole("list", { name }).getByRole("link").allTextContents();

  expect(await rows("Pages")).toEqual([
    expect.stringMatching(/Critical.*48% of requests to frontend fail.*Version 2.0 of cart.*currency.*Likely.*Open/),
    expect.stringMatching(/Warning.*of cart or cart-db is slow.*Tied suspects.*1.min.25.s/),
  ]);
  expect(await rows("Notices")).toEqual([expect.stringMatching(/has stopped reporting.*Unknown.*40.s/)]);
  await page.getByText("1 open, 1 resolved").waitFor();

  await region(page, "Requests to frontend")
    .getByText(/Over 500.ms/)
    .waitFor();
  expect(await page.locator(".incident-lane a").count()).toBe(3);

  await dragSecondHalf(page.getByRole("img", { name: "Requests to frontend" }));
  await page.getByRole("heading", { name: "What is different?" }).waitFor();
});

test.each<[string, () => Promise<Page>]>([
  ["an incident with a step", () => openView(deployView(at))],
  ["an incident with a plan", () => openView(deployView(at), remediationHandlers([rollbackPlan()]))],
  ["an incident with two candidates", () => openView(tiedView(at))],
  ["an incident of an older version", () => openView(oldView(at))],
  ["the list", () => open("/incidents", listHandlers())],
])("%s is accessible in both themes, and fits a phone", async (_, openCase) => {
  const page = await openCase();
  await page.getByRole("status").getByText("Live").waitFor();
  await expectAccessible(page);

  await page.setViewportSize(phone);
  await expect.poll(() => page.locator("main").evaluate((e) => e.scrollWidth - e.clientWidth)).toBe(0);
  await expectAccessible(page);
});
