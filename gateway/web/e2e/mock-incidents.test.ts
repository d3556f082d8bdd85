import { readFile } from "node:fs/promises";
import type { Page } from "playwright-core";
import { expect, test, vi } from "vitest";
import { NodeKind } from "../src/gen/triflow/assembly/v1/assembly_pb";
import type { Incident } from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import { RemediationState, StepState } from "../src/gen/triflow/remediation/v1/remediation_pb";
import { expectAccessible, openPage } from "./browser";
import { shopHandlers } from "./fixtures";
import { handleIncident, selectAction } from "./incident-workflow";
import { browser, mock, startSuite } from "./mock-suite";
import { remediationHandlers, rollbackPlan } from "./remediation-fixtures";

startSuite();

async function open(path: string, plans = [rollbackPlan()]): Promise<Page> {
  mock.handlers = { ...shopHandlers(), ...remediationHandlers(plans) };
  const { page } = await openPage(browser, mock.url);
  await page.goto(path);
  await page.getByRole("status").getByText("Live").waitFor();
  return page;
}

async function submitComment(page: Page, name: string, comment: string): Promise<void> {
  await page.getByRole("button", { name }).click();
  await page.getByLabel("Comment").fill(comment);
  await page.getByRole("dialog").getByRole("button", { name }).click();
}

test("investigates an incident and approves its plan", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await handleIncident(page, 30_000);
  expect(errors).toEqual([]);
});

test("shows a release as one change", async () => {
  const handlers = { ...shopHandlers(), ...remediationHandlers([]) };
  const { incident } = (handlers["DiagnosisService/GetIncident"]?.({} as never) ?? {}) as { incident: Incident };
  const settings = { kind: "ConfigMap", namespace: "shop", name: "cart" };
  const cart = { ...settings, kind: "Deployment" };
  const image = { path: "spec.template.spec.containers[app].image", before: "cart:1.9", after: "cart:2.0" };
  const chart = { path: "metadata.labels.helm.sh/chart", before: "cart-1.9", after: "cart-2.0", marker: true };
  const file = { path: "data.app.yaml", line: 120, before: "  timeout: 3s\n", after: "  timeout: 5ms\n  retries: 0\n" };

  const release = {
    time: incident.startTime,
    serviceId: "cart",
    implicated: true,
    released: true,
    source: {
      tool: "Helm",
      kind: "release",
      namespace: "shop",
      name: "cart",
      previousRevision: "1.9",
      revision: "2.0",
    },
    object: settings,
    fields: [file, chart],
    otherEdits: [{ object: cart, fields: [image, chart], undoneRevertTime: incident.startTime }],
  };

  const candidates = [
    { object: settings, path: file.path },
    { object: cart, path: image.path },
  ];

  const causes = [{ ...incident.causes[0], candidates }];
  mock.handlers = {
    ...handlers,
    "DiagnosisService/GetIncident": () => ({ incident: { ...incident, causes, changes: [release] } }),
  };

  const { page } = await openPage(browser, mock.url);
  await page.goto("/incidents/i1");

  const changed = page.getByRole("region", { name: "Cause", exact: true });
  await changed.getByText("data.app.yaml line 120").waitFor();

  const text = await changed.textContent();
  expect(text).toMatch(/Helm release shop\/cart, 1.9 → 2.0 · Undid the revert.*\+ +retries.*Deployment.*these fields/s);
  expect(await changed.getByText(chart.path).first().isVisible()).toBe(false);
  await expectAccessible(page);
});

test("lists the statements of a database", async () => {
  const service = { id: "cart-db", name: "cart-db", kind: NodeKind.DATABASE, red: {} };
  mock.handlers = { ...shopHandlers(), "AssemblyService/GetService": () => ({ service }) };

  const { page } = await openPage(browser, mock.url);
  await page.goto("/services/cart-db");
  await page.getByRole("row", { name: /SELECT id FROM carts.*150.ms/ }).waitFor();
});

test("shows earlier incidents, and records a note and a false alarm", async () => {
  const page = await open("/incidents/i1");
  expect(await page.getByRole("region", { name: "Seen twice before" }).textContent()).toMatch(
    /Corrected to cart-db, disk pressure by bo.*Fixed by: Roll back cart.*bo: Check the volume first/s,
  );

  await page.getByRole("button", { name: "Add a note" }).click();
  await page.getByLabel("Note", { exact: true }).fill("Asked the team");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText(/Note by ada.*Asked the team/).waitFor();

  await selectAction(page, "Mark as a false alarm");
  await page.getByLabel("Comment").fill("Load test");
  await page.getByRole("button", { name: "Save" }).click();
  const mark = page.getByText("False alarm, marked by ada");
  await mark.waitFor();
  await expectAccessible(page);

  await submitComment(page, "Remove mark", "");
  await mark.waitFor({ state: "hidden" });
});

test("mutes the namespace of an incident and ends the mute", async () => {
  const page = await open("/incidents/i1");
  await page.getByRole("button", { name: "Mute" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Scope").selectOption("Namespace shop");
  await dialog.getByLabel("Duration").selectOption("4 hours");
  await dialog.getByLabel("Reason").fill("Load test");
  await dialog.getByRole("button", { name: "Mute" }).click();
  await page.getByText(/Namespace shop, by ada: Load test.*Ends in 4 h/).waitFor();

  await page.goto("/incidents");
  const muted = page.getByRole("link", { name: /frontend fail.*Muted/ });
  await muted.waitFor();
  await page.getByRole("link", { name: "Mutes" }).click();
  await page.getByRole("table", { name: "Mutes" }).getByRole("button", { name: "End mute" }).click();
  await dialog.getByRole("button", { name: "End mute" }).click();
  await page.getByRole("table", { name: "Mutes" }).waitFor({ state: "hidden" });

  await page.getByRole("button", { name: "Mute", exact: true }).click();
  await dialog.getByRole("combobox", { name: "Service" }).fill("ads");
  await dialog.getByRole("combobox", { name: "Environment" }).fill("staging");
  await dialog.getByLabel("Reason").fill("Migration");
  await dialog.getByRole("button", { name: "Mute" }).click();
  await page.getByRole("row", { name: /Service ads in environment staging Migration/ }).waitFor();
});

test("previews, adds and removes a rule", async () => {
  const page = await open("/incidents/i1");
  const dialog = page.getByRole("dialog");
  await selectAction(page, "Add rule");
  const service = await dialog.getByRole("combobox", { name: "Service" }).inputValue();
  expect(service).not.toBe("");

  await dialog.getByLabel("Importance").selectOption("low");
  await dialog.getByText("Would not page: info instead of critical.").waitFor();
  await dialog.getByRole("button", { name: "Save rule" }).click();
  await dialog.waitFor({ state: "hidden" });

  await page.goto("/settings");
  const row = page.getByRole("row", { name: new RegExp(`service ${service}.*low importance`) });
  await row.getByRole("button", { name: "Remove" }).click();
  await dialog.getByRole("button", { name: "Remove" }).click();
  await page.getByText("No rules").waitFor();
});

test("copies and downloads the report", async () => {
  const report = "# cart is slow\n\n100 % → café\n";
  const page = await open("/incidents/i1");
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await selectAction(page, "Export");
  await page.getByRole("button", { name: "Copy report" }).click();
  await page.getByText("Copied.").waitFor();
  expect(await page.evaluate(() => navigator.clipboard.readText())).toBe(report);

  const [download] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download report" }).click(),
  ]);

  expect(download.suggestedFilename()).toBe("incident-i1.md");
  expect(await readFile(await download.path(), "utf8")).toBe(report);
});

test("confirms and corrects a cause", async () => {
  mock.handlers = shopHandlers();
  const submit = vi.spyOn(mock.handlers, "DiagnosisService/SubmitFeedback");
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/incidents/i1");
  await page.getByRole("button", { name: "Yes" }).click();
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Confirmed by ann").waitFor();
  expect(submit.mock.lastCall).toMatchObject([{ id: "i1", service: "cart", faultType: "bad_deploy" }]);

  await selectAction(page, "Correct cause");
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("combobox", { name: "Service" }).fill("cart-db");
  await dialog.getByLabel("Fault type").selectOption("disk pressure");
  await dialog.getByLabel("Comment").fill("Volume full");
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText(/Corrected by ann.*cart-db, disk pressure.*Volume full/).waitFor();
  expect(errors).toEqual([]);
});

test("diagnoses a service and time range on demand", async () => {
  mock.handlers = shopHandlers();
  const diagnose = vi.spyOn(mock.handlers, "DiagnosisService/Diagnose");
  const { page } = await openPage(browser, mock.url);
  await page.goto("/services/cart");
  await page.getByText("80 % failing, 20 % degraded").waitFor();
  await page.getByRole("link", { name: "Diagnose" }).click();
  await page.getByRole("region", { name: "Cause", exact: true }).waitFor();
  expect(diagnose.mock.lastCall).toMatchObject([{ service: "cart" }]);

  const from = "2026-01-02T10:00:20";
  await page.getByRole("combobox", { name: "Service" }).fill("ads");
  await page.getByRole("button", { name: "Diagnose" }).click();
  await page.getByText("No symptoms found").waitFor();
  await page.getByRole("button", { name: /^Time range/ }).click();
  await page.getByLabel("From").fill(from);
  await page.getByRole("button", { name: "Apply" }).click();
  await expect
    .poll(() => diagnose.mock.lastCall)
    .toMatchObject([{ startTime: { seconds: BigInt(Date.parse(from) / 1000) } }]);
});

test("acknowledges and resolves an incident", async () => {
  const page = await open("/incidents/i1");
  await submitComment(page, "Acknowledge", "Investigating");
  await page.getByText(/Acknowledged by ada.*Investigating/).waitFor();
  await page.goto("/incidents");
  await page.getByRole("link", { name: /frontend fail.*Acknowledged.*Awaiting approval/ }).click();
  await submitComment(page, "Resolve", "Load test");
  await page.getByText(/Resolved by ada.*Load test/).waitFor();
  expect(await page.getByRole("button", { name: /Acknowledge|Resolve/ }).count()).toBe(0);
});

test("shows a plan on the first screen and follows its progress", async () => {
  const plan = rollbackPlan();
  const page = await open("/incidents/i1", [plan]);
  const region = page.getByRole("region", { name: "Plan", exact: true });
  expect(await region.textContent()).toMatch(
    /awaits your approval.*Expires in.*Roll back cart.*4 replicas, with 40% of traffic.*undone if.*Argo CD/s,
  );
  expect(await page.getByRole("region", { name: "Next step" }).count()).toBe(0);

  await region.getByRole("link", { name: "Details" }).click();
  await page.getByRole("table", { name: "Audit trail" }).waitFor();
  expect(await region.textContent()).toMatch(
    /roll-back.*ab12.*- cart:2.0\+ cart:1.9.*Restore revision 4.*Baseline 20 ms/s,
  );
  await page.goBack();

  Object.assign(plan.guards[0]!, { passed: false, detail: "Changed 1 min ago." });
  mock.resync();
  await region.getByText("cooldown failed: Changed 1 min ago.").waitFor();
  expect(await page.getByRole("button", { name: "Approve plan" }).isDisabled()).toBe(true);

  plan.state = RemediationState.NOT_RECOVERED;
  plan.steps[0]!.state = StepState.UNDONE;
  plan.reason = "Latency is still high.";
  mock.resync();
  await expect.poll(() => region.textContent()).toMatch(/not recovered.*Latency is still high.*Undone/s);
  await page.getByRole("region", { name: "Next step" }).waitFor();
});

test("overrides a failed guard with a reason", async () => {
  const plan = rollbackPlan();
  Object.assign(plan.guards[0]!, { passed: false, overridable: true, detail: "Changed 1 min ago." });
  const page = await open("/incidents/i1", [plan]);
  await page.getByRole("button", { name: "Override guards" }).click();
  await page.getByRole("dialog").getByText("cooldown failed: Changed 1 min ago.").waitFor();
  await page.getByLabel("Reason for overriding").fill("Outage");
  await page.getByRole("button", { name: "Approve and run" }).click();
  await page.getByText("cooldown overridden: Changed 1 min ago.").waitFor();
});

test("does not approve a plan that changed or was replaced during the review", async () => {
  const plans = [rollbackPlan()];
  const page = await open("/incidents/i1", plans);
  await page.getByRole("button", { name: "Approve plan" }).click();
  Object.assign(plans[0]!, { planHash: "ff", title: "Changed plan" });
  mock.resync();
  await page.getByText("Changed plan").waitFor();
  await page.getByRole("button", { name: "Approve and run" }).click();
  await page.getByText("plan_hash does not match").waitFor();

  plans[0]!.state = RemediationState.VOID;
  plans.unshift(rollbackPlan("r2"));
  mock.resync();
  await page.getByRole("heading", { name: "Earlier plans" }).click();
  await page.getByRole("table", { name: "Earlier plans" }).getByText("Void").waitFor();
  expect(await page.getByRole("dialog").count()).toBe(0);

  await page.getByRole("button", { name: "Reject plan" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Reject" }).click();
  await expect.poll(() => plans.map((p) => p.state)).toEqual([RemediationState.REJECTED, RemediationState.VOID]);
});

test("shows playbooks, tests receivers, and stops and resumes remediation", async () => {
  const page = await open("/playbooks");
  await page.getByRole("row", { name: /Demoted.*3 recovered, 1 not recovered 75 %/ }).waitFor();
  await page.getByRole("alert").getByText("playbooks.yaml:7").waitFor();
  await page.getByRole("link", { name: "Notifications" }).click();
  await page.getByRole("button", { name: "Send test notification" }).click();
  expect(await page.getByRole("table", { name: "Test results" }).textContent()).toMatch(/pagerDelivered.*chatHTTP 404/);

  await page.goto("/remediations");
  await submitComment(page, "Stop remediation", "Maintenance");
  const banner = page.getByText(/Stopped by ada.*Maintenance/);
  await banner.waitFor();
  await submitComment(page, "Resume remediation", "");
  await banner.waitFor({ state: "hidden" });
});

test("selects the tenant of a notification link", async () => {
  const page = await open("/");
  const [request] = await Promise.all([page.waitForRequest(/GetIncident$/), page.goto("/incidents/i1?tenant=acme")]);
  expect(request.headers()["x-scope-orgid"]).toBe("acme");
});

test("hides incident actions from the read role", async () => {
  mock.handlers = {
    ...shopHandlers(),
    "CallerService/GetCaller": () => ({ name: "bo", role: "read", tenant: "default" }),
  };
  const { page } = await openPage(browser, mock.url);
  await page.goto("/incidents/i1");
  await page.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("button", { name: "Export" }).waitFor();
  await expect
    .poll(() =>
      page.getByRole("button", { name: /Acknowledge|Resolve|Mute|Co\w+ cause|Yes|note|Mark as|rule|plan/ }).count(),
    )
    .toBe(0);
});
