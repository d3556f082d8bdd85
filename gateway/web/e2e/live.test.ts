// Each test needs its own "triflow all --demo", with the fault that starts the name of the test.
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openPage, startBrowser } from "./browser";
import { approvePlan, handleIncident, openIncident } from "./incident-workflow";

const url = process.env.TRIFLOW_URL;

// A plan is verified about a minute after its approval, and the incident resolves after about 2.5 minutes.
const timeout = 360_000;
const testTimeout = 3 * timeout;

let browser: Browser;

beforeAll(async () => {
  if (!url) throw new Error("TRIFLOW_URL must be set to the URL of a running Triflow with an injected fault");
  browser = await startBrowser();
});

afterAll(() => browser?.close());

test("bad-deploy: an approved rollback resolves the incident", { timeout: testTimeout }, () =>
  withPage(async (page) => {
    await handleIncident(page, timeout, "3.3.0");
    await expectInPlan(page, "Roll back checkout from 3.3.0 to 3.2.1");
    await expectInPlan(page, "Fix: recovered");
    await page.getByText(/^Resolved after/).waitFor({ timeout });
    await page
      .getByRole("region", { name: "Activity" })
      .getByText(/^Recovery verified: Roll back checkout/)
      .waitFor({ timeout });
  }),
);

test("slow-leaf: scaling does not help and is undone", { timeout: testTimeout }, () =>
  withPage(async (page) => {
    await openIncident(page, timeout, "stock-db");
    await expectInPlan(page, "Scale stock-db from 1 to 4 replicas");
    await approvePlan(page, timeout);
    await expectInPlan(page, "Fix: not recovered");
    await expectInPlan(page, "Undone");
  }),
);

async function expectInPlan(page: Page, text: string): Promise<void> {
  const plan = page.getByRole("region", { name: "Plan", exact: true });
  await plan.getByText(text, { exact: true }).first().waitFor({ timeout });
}

/** Runs steps on a new page, which must report no errors. It saves a screenshot if a step fails. */
async function withPage(steps: (page: Page) => Promise<void>): Promise<void> {
  const { page, errors } = await openPage(browser, new URL(url!).origin);
  try {
    await steps(page);
  } catch (caught) {
    const shot = join(await mkdtemp(join(tmpdir(), "triflow-")), "page.png");
    await page.screenshot({ path: shot, fullPage: true });
    throw new Error(`failed at ${page.url()}, screenshot: ${shot}`, { cause: caught });
  }

  expect(errors).toEqual([]);
}
