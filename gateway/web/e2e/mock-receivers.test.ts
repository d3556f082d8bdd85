import { expect, test } from "vitest";
import { expectAccessible, openPage } from "./browser";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";

startSuite();

const pagerDuty = {
  name: "pagerduty-1",
  kind: "pagerduty",
  pending: 2,
  selector: "severity=critical,team=checkout-and-payments,environment=production,events=alert.diagnosed",
  unmatchedGroups: [
    { key: '{}/{severity="critical"}:{alertname="CartErrors"}', alertId: "a1", alertName: "CartErrors" },
  ],
};

test("a PagerDuty receiver shows its selector, its unmatched groups and the test of its token", async () => {
  mock.handlers = {
    ...shopHandlers(),
    "NotificationService/ListReceivers": () => ({ receivers: [pagerDuty] }),
    "NotificationService/TestReceivers": () => ({ receivers: [pagerDuty] }),
  };

  const { page } = await openPage(browser, mock.url);
  await page.setViewportSize({ width: 390, height: 844 });
  await page.goto("/settings");

  await page.getByText(pagerDuty.selector).waitFor();
  await page.getByRole("columnheader", { name: "Last delivery" }).waitFor();
  expect(
    await page
      .locator(".table-box")
      .first()
      .evaluate((e) => e.scrollWidth - e.clientWidth),
  ).toBe(0);

  const warning = page.getByText(/pagerduty-1 has no incident for the alert CartErrors in the group .*severity/);
  expect(await warning.getByRole("link").getAttribute("href")).toBe("/alerts?id=a1");

  await page.getByRole("button", { name: "Send test notification" }).click();
  await page.getByText("Token accepted").waitFor();
  await expectAccessible(page);
});
