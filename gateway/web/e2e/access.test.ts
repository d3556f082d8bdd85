// Needs the server of TestIntegrationBrowserApprovalAcrossRestart, which restarts it during the verification.
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { expectAccessible, openPage, startBrowser } from "./browser";
import { openIncident } from "./incident-workflow";

const url = process.env.TRIFLOW_URL!;
const timeout = 200_000;

let browser: Browser;

beforeAll(async () => {
  browser = await startBrowser();
});

afterAll(() => browser?.close());

async function signIn(user: string, path: string): Promise<Page> {
  const { page } = await openPage(browser, url);
  await page.goto(path);

  const link = page.getByRole("link", { name: "Sign in with Example SSO" });
  await link.waitFor();
  await expectAccessible(page);
  await link.click();

  await page.getByRole("link", { name: user }).click();
  await page.getByTitle(`Signed in as ${user}`).waitFor();
  return page;
}

test("a reader signs in, returns to the page, and cannot approve", async () => {
  const page = await signIn("bob", "/incidents?state=open");
  expect(page.url()).toBe(`${url}/incidents?state=open`);

  await openIncident(page, timeout);
  await page.getByRole("region", { name: "Plan", exact: true }).waitFor({ timeout });
  expect(await page.getByRole("button", { name: "Approve plan" }).count()).toBe(0);

  await page.getByTitle("Signed in as bob").click();
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("dialog", { name: "Sign in" }).waitFor();
  await page.context().close();
});

test("an operator approves a plan, whose verification outlasts a restart", { timeout: 2 * timeout }, async () => {
  const page = await signIn("ann", "/");
  await openIncident(page, timeout);
  await page.getByRole("button", { name: "Approve plan" }).click({ timeout });

  const dialog = page.getByRole("dialog", { name: "Approve this plan?" });
  await dialog.waitFor();
  expect(await dialog.getByLabel("Your name").count()).toBe(0);
  await dialog.getByRole("button", { name: "Approve and run" }).click();

  // Neither a reload nor another sign-in is needed.
  const plan = page.getByRole("region", { name: "Plan", exact: true });
  await plan.getByText("Fix: recovered", { exact: true }).first().waitFor({ timeout });
  expect(await plan.innerText()).toContain("Approved by ann.");
  await expect.poll(() => page.getByRole("alert").count()).toBe(0);

  const screenshots = process.env.TRIFLOW_SCREENSHOTS;
  await expectAccessible(
    page,
    (theme) => screenshots && page.screenshot({ path: `${screenshots}/verified-${theme}.png` }),
  );
});
