import type { Page } from "playwright-core";

/** Opens an incident, inspects its example trace and approves its plan. */
export async function handleIncident(page: Page, timeout: number, text = ""): Promise<void> {
  await openIncident(page, timeout, text);
  const incident = page.url();
  await openExampleTrace(page, timeout);
  await page.goto(incident);
  await approvePlan(page, timeout);
}

/** Opens the latest incident whose row contains the given text and waits for its cause. */
export async function openIncident(page: Page, timeout: number, text = ""): Promise<void> {
  await page.goto("/incidents");
  const row = page.getByRole("list", { name: "Pages" }).getByRole("link").filter({ hasText: text }).first();
  await row.waitFor({ timeout });
  await row.click();
  await page.getByRole("region", { name: "Cause", exact: true }).waitFor({ timeout });
}

/** Selects an item of the menu of the displayed incident. */
export async function selectAction(page: Page, name: string): Promise<void> {
  await page.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("button", { name, exact: true }).click();
}

async function openExampleTrace(page: Page, timeout: number): Promise<void> {
  const link = page.getByRole("link", { name: /^Example trace/ }).first();
  await link.waitFor({ timeout });
  await link.click();
  await page.getByRole("tree", { name: "Spans" }).getByRole("treeitem").first().waitFor({ timeout });
  await page
    .getByRole("treeitem", { name: /on the critical path/ })
    .first()
    .waitFor({ timeout });
}

/** Approves the displayed plan as "ada" and checks its audit entry on the page of the plan. */
export async function approvePlan(page: Page, timeout: number): Promise<void> {
  const approve = page.getByRole("button", { name: "Approve plan" }).first();
  await approve.waitFor({ timeout });
  await approve.click({ timeout });
  const dialog = page.getByRole("dialog", { name: "Approve this plan?" });
  await dialog
    .getByText(/^(Undo|No undo)$/)
    .first()
    .waitFor({ timeout });
  await dialog.getByLabel("Your name").fill("ada");
  await dialog.getByRole("button", { name: "Approve and run" }).click();
  await dialog.waitFor({ state: "hidden", timeout });
  await page
    .getByText(/Approved by .*ada/)
    .first()
    .waitFor({ timeout });
  await page.getByRole("region", { name: "Plan", exact: true }).getByRole("link", { name: "Details" }).click();
  const audit = page.getByRole("table", { name: "Audit trail" }).first();
  await audit.getByRole("cell", { name: "approved", exact: true }).waitFor({ timeout });
  await page.goBack();
}
