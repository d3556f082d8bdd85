// These tests need a "triflow all --demo" that has had the bad-deploy incident.
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openPage, startBrowser, waitForData } from "./browser";

const url = process.env.TRIFLOW_URL;
let browser: Browser;
let page: Page;
let errors: string[];

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL must be set to the URL of a running demo");
  browser = await startBrowser();
  ({ page, errors } = await openPage(browser, new URL(url).origin));
});
afterAll(async () => {
  await browser?.close();
  expect(errors).toEqual([]);
});

async function openIncident(): Promise<void> {
  await page.goto("/map");
  await waitForData(page);
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Destination" }).pressSequentially("incident 3.3.0");
  await page
    .getByRole("option", { name: /incident$/i })
    .first()
    .click();
  await page.waitForURL("/incidents/*");
}

test("the palette opens an incident by its cause, and a fact of failures lists only failed traces", async () => {
  await openIncident();
  await page.locator("a.fact[href^='/traces?']:has(.figure.mark-failed)").first().click();

  await page.getByText(/^\d+ traces, newest first$/).waitFor();
  const outcomes = page.getByRole("region", { name: "Facet Outcome" }).getByRole("link");
  expect(await outcomes.allInnerTexts()).toEqual([expect.stringMatching(/^With errors\s+\d+/)]);
});

test("the map of an incident draws its cause and the failing calls", async () => {
  await openIncident();
  await page.getByRole("link", { name: "Map", exact: true }).click();

  await page.locator(".map-node.is-cause", { hasText: "checkout" }).waitFor();
  await page
    .locator(".call-figure", { hasText: /% fail$/ })
    .first()
    .waitFor();
});
