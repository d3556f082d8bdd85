import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { AlertState, type ListAlertsRequest } from "../src/gen/triflow/diagnosis/v1/alert_pb";
import { timestamp } from "../src/model/time";
import { expectAccessible, openPage, waitForData } from "./browser";
import { difference } from "./diff-fixtures";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";
import { deployView } from "./view-fixtures";

startSuite();

const at = (seconds: number) => timestamp(Date.parse("2026-01-02T10:00:00Z") + 1000 * seconds);
const parameters = (page: Page) => Object.fromEntries(new URL(page.url()).searchParams);
const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });

const period = { startTime: at(20), lastTime: at(60) };

const latest = {
  id: "a2",
  fingerprint: "f1",
  name: "CartErrorRatioHigh",
  summary: "More than 5% of the requests to cart fail.",
  labels: { severity: "critical", service: "cart", pod: "cart-7d9f8b6c5d-x2x9q", runbook: "r".repeat(120) },
  startTime: at(50),
  focusTime: at(50),
  analysisTime: at(230),
  serviceId: "cart",
  diagnosis: { id: "i1", title: "cart is failing", view: deployView(at) },
  report: { ...period, view: deployView(at), causes: [{ serviceId: "cart" }], warnings: ["Logs are unavailable."] },
};

const earlier = {
  ...latest,
  id: "a1",
  startTime: at(-3600),
  endTime: at(-3000),
  expired: true,
  diagnosis: undefined,
  reason: "Nothing notable differs in cart.",
  report: { ...period, title: "Nothing notable differs in cart", view: {} },
};

let requests: ListAlertsRequest[] = [];

/** Opens a page with a server that filters the alerts by ID and fingerprint. */
async function open(path: string, alerts: { id: string; fingerprint: string }[]): Promise<Page> {
  requests = [];
  mock.handlers = {
    ...shopHandlers(),
    "AlertService/ListAlerts": (message) => {
      const request = message as ListAlertsRequest;
      requests.push(request);
      return { alerts: alerts.filter((a) => a.id.includes(request.id) && a.fingerprint.includes(request.fingerprint)) };
    },
  };

  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await waitForData(page);
  return page;
}

test("a fingerprint opens the report of the latest firing", async () => {
  const page = await open("/alerts?fingerprint=f1", [latest, earlier]);

  expect(await page.locator("h1").allTextContents()).toEqual([latest.name]);
  expect(await page.locator(".alert-bar").textContent()).toMatch(/critical Firing for/);
  expect(await region(page, "Cause").textContent()).toContain("Version 2.0 of cart");
  expect(await region(page, "Next step").textContent()).toContain("Roll back cart to 1.9");
  expect(await region(page, "Labels").textContent()).toContain("service=cart");
  expect(await page.getByRole("link", { name: "incident for this fault" }).getAttribute("href")).toBe("/incidents/i1");
  await page.getByText(latest.summary).waitFor();
  await page.getByText("Logs are unavailable.").waitFor();
  await expectAccessible(page);

  await page.setViewportSize({ width: 390, height: 844 });
  expect(await page.locator("main").evaluate((e) => e.scrollWidth - e.clientWidth)).toBe(0);
});

test("a report without a notable fact is one line with a link to its period", async () => {
  const page = await open("/alerts?fingerprint=f1&tenant=acme", [latest, earlier]);
  await region(page, "Other firings").getByRole("link").click();

  await page.getByRole("heading", { name: earlier.report.title }).waitFor();
  expect(parameters(page)).toEqual({ fingerprint: "f1", id: "a1", tenant: "acme" });
  expect(await page.getByText(earlier.report.title).count()).toBe(1);
  expect(await region(page, "Cause").count()).toBe(0);
  await page.getByText("Expired after 10 min").waitFor();
  await expectAccessible(page);

  await page.getByRole("link", { name: "Explore this period" }).click();
  await expect.poll(() => parameters(page)).toMatchObject({ service: "cart", from: "2026-01-02T10:00:20Z" });
});

test("an ID alone opens an alert, which shows its reason and facts if it has no report", async () => {
  const alert = { ...earlier, report: undefined, reason: "The labels match no entity.", difference };
  const page = await open("/alerts?id=a1", [latest, alert]);

  await page.getByText(alert.reason).waitFor();
  await page.getByText(difference.summary).waitFor();
  expect(await region(page, "Other firings").getByRole("link").count()).toBe(1);
  await expectAccessible(page);
});

test("a link that is opened before the webhook arrives shows the alert and then its report", async () => {
  const alerts: { id: string; fingerprint: string }[] = [];
  const page = await open("/alerts?fingerprint=f1", alerts);
  await page.getByText("Triflow has not received this alert yet").waitFor();

  const received = { ...latest, analysisTime: undefined, report: undefined };
  alerts[0] = received;
  await page.getByText("Waiting for the analysis").waitFor();

  const analyzed = { ...latest, serviceId: "", reason: "The labels name no single entity." };
  alerts[0] = analyzed;
  await region(page, "Cause").waitFor();
  await page.getByText(analyzed.reason).waitFor();
});

test("the list keeps its filters in the URL, and restores them after a visit to an alert", async () => {
  const page = await open("/alerts", [latest, earlier]);
  await page.getByRole("row", { name: /critical.*Version 2.0 of cart.*Firing/ }).waitFor();
  await page.getByRole("row", { name: /Expired/ }).waitFor();
  await expectAccessible(page);

  const filters = { name: "ratio", service: "cart", state: "firing", label: "team=shop" };
  await page.getByLabel("Name", { exact: true }).fill(filters.name);
  await page.getByRole("combobox", { name: "Service" }).fill(filters.service);
  await page.getByRole("combobox", { name: "State" }).selectOption(filters.state);
  await page.getByRole("textbox", { name: "Label" }).fill(filters.label);
  await page.getByRole("button", { name: "Filter" }).click();

  await expect
    .poll(() => requests.at(-1))
    .toMatchObject({ name: "ratio", service: "cart", state: AlertState.FIRING, labels: ["team=shop"] });

  await page.getByRole("link", { name: latest.name }).first().click();
  await region(page, "Cause").waitFor();
  expect(parameters(page)).toEqual({ fingerprint: "f1", id: "a2" });

  await page.getByRole("link", { name: "Alerts" }).click();
  await expect.poll(() => parameters(page)).toEqual(filters);
  expect(await page.getByRole("combobox", { name: "State" }).inputValue()).toBe("firing");
});
