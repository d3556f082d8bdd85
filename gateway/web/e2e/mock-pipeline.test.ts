// The pages of ingestion and sampling.
import { expect, test } from "vitest";
import { expectAccessible, openPage } from "./browser";
import { shopHandlers } from "./fixtures";
import { senders } from "./ingestion-fixtures";
import { browser, mock, startSuite } from "./mock-suite";
import { type Handlers, RpcError } from "./server";
import { traceId } from "./trace-fixtures";

startSuite();

test("shows a sender's rejections and unknown statistics", async () => {
  mock.handlers = shopHandlers();
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/ingestion");
  const senders = page.getByRole("table", { name: "Senders" });
  await senders.getByRole("row", { name: /cart.*18 trace_id, 2 span_id/ }).waitFor();
  expect(
    await senders
      .getByRole("row", { name: /mailer/ })
      .getByText("unknown")
      .count(),
  ).toBe(2);
  await senders.getByRole("link", { name: /cart/ }).click();
  const sample = page.getByRole("region", { name: "Latest rejected item" });
  await sample.getByText("resource_spans[0].scope_spans[0].spans[3].span_id").waitFor();
  expect(await sample.locator("pre").textContent()).toContain('\n  "name": "GET /cart",\n');
  await page.keyboard.press("Escape");
  await senders.waitFor();
  expect(errors).toEqual([]);
});

test("filters senders and keeps loaded pages on refresh", async () => {
  mock.handlers = { ...shopHandlers(), ...senders(130) };
  const { page } = await openPage(browser, mock.url);
  await page.goto("/ingestion");
  const rows = page.getByRole("table", { name: "Senders" }).locator("tbody tr");
  const shown = (n: number) => rows.nth(n - 1).waitFor();
  await shown(100);
  await page.getByRole("button", { name: "Show more" }).click();
  await shown(130);
  mock.handlers = { ...shopHandlers(), ...senders(140) };
  await shown(140); // automatic refresh
  await page.getByLabel("Signal").selectOption("logs");
  await page.getByRole("row", { name: /mailer/ }).waitFor();
  await rows.nth(1).waitFor({ state: "detached" });
  await page.getByLabel("Signal").selectOption("metrics");
  await page.getByText("No matching senders").waitFor();
});

test("warns about unreachable ingestion instances", async () => {
  const coverage = { instances: 2, unreachable: ["10.0.0.2:7401"] };
  const handlers = shopHandlers();
  const withCoverage = (method: string): Handlers => ({ [method]: (r) => ({ ...handlers[method]!(r), coverage }) });
  mock.handlers = {
    ...handlers,
    ...withCoverage("IngestionService/GetLedger"),
    ...withCoverage("IngestionService/ListSenders"),
  };
  const { page } = await openPage(browser, mock.url);
  await page.goto("/ingestion");
  const notice = page.getByText("1 of 2 ingestion instances unreachable");
  await notice.waitFor();
  await page.getByRole("table", { name: "Senders" }).getByRole("link", { name: /cart/ }).click();
  await page.getByText("10.0.0.2:7401").waitFor();
  await expectAccessible(page);
  mock.handlers = handlers;
  await notice.waitFor({ state: "detached" });
});

test("labels limits as global or per instance", async () => {
  const handlers = shopHandlers();
  const list = "IngestionService/ListTenants";
  const { page } = await openPage(browser, mock.url);
  for (const globalLimits of [true, false]) {
    mock.handlers = {
      ...handlers,
      [list]: (r) => ({ ...handlers[list]!(r), globalLimits, coverage: { instances: 2 } }),
    };
    await page.goto("/tenants");
    await page.getByRole("row", { name: globalLimits ? /acme.*global/ : /acme.*per instance/ }).waitFor();
  }
});

test("highlights the paths through a focused data flow node", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/ingestion?view=flow");
  await page.getByRole("link", { name: /^mailer, producer/ }).focus();
  const highlighted = page.locator(".flow .flow-box.is-highlighted");
  await expect.poll(() => highlighted.count()).toBe(3);
  await page.getByRole("link", { name: /^cart, producer/ }).press("Enter");
  await expect.poll(() => page.getByRole("combobox", { name: "Service" }).inputValue()).toBe("cart");
});

test("looks up sampling decisions", async () => {
  mock.handlers = {
    ...shopHandlers(),
    "AssemblyService/GetTrace": (request) => {
      const { traceId: requested } = request as unknown as { traceId: string };
      if (requested === traceId) throw new RpcError("not_found", "trace not found");
      return { summary: { traceId: requested, state: 1, phase: 1 } };
    },
  };
  const { page } = await openPage(browser, mock.url);
  await page.goto("/sampling");
  const lookup = page.getByRole("region", { name: "Sampling decision lookup" });

  const lookUp = async (text: string) => {
    await lookup.getByLabel("Trace ID").fill(text);
    await page.keyboard.press("Enter");
  };

  await lookUp(`00-${traceId}-b7ad6b7169203331-01`);
  await lookup.getByText("Dropped", { exact: true }).waitFor();
  await lookup.getByText("exceeds the budget of policy rest").waitFor();
  await lookup.getByText("25 % sampling rate").waitFor();
  await lookup.getByText("root span missing at decision time").waitFor();
  await lookUp("f".repeat(32));
  await lookup.getByText("No decision found").waitFor();
  await lookup.getByText("Live", { exact: true }).waitFor();
  await lookUp("checkout");
  await lookup.getByText("Invalid trace ID").waitFor();
});

test("policy editor shows inline errors and detects conflicts", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/sampling");
  await page.getByRole("button", { name: "Edit policies" }).click();
  const editor = page.getByRole("region", { name: "Edit policies" });
  const text = editor.getByLabel("Policies");
  const save = editor.getByRole("button", { name: "Apply" });
  await editor.getByLabel("Your name").fill("ada");
  const before = await text.inputValue();
  await text.fill(before.replace("name: rest", "name: rest!"));
  await save.click();
  await editor.locator("li.is-bad").getByText('has a "!"').waitFor();
  expect(await editor.locator("li.is-bad").evaluate((li) => [...li.parentElement!.children].indexOf(li))).toBe(
    before.split("\n").findIndex((line) => line.includes("name: rest")),
  );
  await text.fill(before);
  await page.request.post("/triflow.sampling.v1.DocumentService/RollbackDocument"); // concurrent update
  await save.click();
  await page.getByText("the policies changed while you were editing").waitFor();
  expect(await save.isDisabled()).toBe(true);
  await page.getByRole("button", { name: "Keep my changes" }).click();
  await save.click();
  await editor.waitFor({ state: "detached" });
  await page.getByRole("row", { name: /^Version 4, / }).waitFor();
});

test("compares and promotes shadow policies", async () => {
  mock.handlers = shopHandlers();
  const { page } = await openPage(browser, mock.url);
  await page.goto("/sampling?view=shadow");
  await page.getByRole("row", { name: /Kept by rest Dropped no policy .* 30 90/ }).waitFor();
  await page.getByRole("button", { name: "Promote to active" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Your name").fill("ada");
  await dialog.getByRole("button", { name: "Apply" }).click();
  await page.getByRole("row", { name: /^Version 3, / }).waitFor();
  await page.getByRole("link", { name: "Shadow" }).click();
  await page.getByText("No shadow policies").waitFor();
});
