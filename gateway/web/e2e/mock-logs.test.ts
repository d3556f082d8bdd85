import { expect, test } from "vitest";
import type { AggregateLogsRequest, SearchLogsRequest } from "../src/gen/triflow/logs/v1/logs_pb";
import { openPage } from "./browser";
import { shopHandlers } from "./fixtures";
import { browser, mock, startSuite } from "./mock-suite";

startSuite();

test("counts, expands and filters log records", async () => {
  const requests: SearchLogsRequest[] = [];
  const handlers = shopHandlers();
  mock.handlers = {
    ...handlers,
    "LogsService/SearchLogs": (request) => {
      requests.push(request as SearchLogsRequest);
      return handlers["LogsService/SearchLogs"]!(request);
    },
  };
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto("/logs?from=2026-01-02T10:00:00Z&to=2026-01-02T10:10:00Z");
  await page.getByText("50 records, errors: 2").waitFor();
  const row = page.getByRole("table", { name: "Log records" }).locator("a[data-row]");
  await row.click();
  const record = page.getByRole("region", { name: "Record", exact: true });
  await record.getByText("SELECT 1").waitFor();
  await record.getByRole("link", { name: "cart-0" }).click();
  await expect.poll(() => requests.at(-1)?.query).toBe("k8s.pod.name=cart-0");
  await record.getByRole("link", { name: "Exclude this db.statement" }).click();
  const query = 'k8s.pod.name=cart-0 db.statement!="SELECT 1"';
  await expect.poll(() => requests.at(-1)?.query).toBe(query);
  expect(await page.getByLabel("Search logs").inputValue()).toBe(query);
  expect(requests.at(-1)?.endTime?.seconds).toBe(BigInt(Date.parse("2026-01-02T10:10:00Z") / 1000));
  await row.click();
  await record.waitFor({ state: "detached" });
  await row.click();
  await record.getByRole("link", { name: "View trace" }).click();
  await page.getByRole("region", { name: "Trace logs" }).waitFor();
  expect(errors).toEqual([]);
});

test("groups logs by attribute and filters by value", async () => {
  const requests: AggregateLogsRequest[] = [];
  const handlers = shopHandlers();
  mock.handlers = {
    ...handlers,
    "LogsService/AggregateLogs": (request) => {
      requests.push(request as AggregateLogsRequest);
      const by = requests.at(-1)!.groupBy;
      if (!by.includes("resource.k8s.pod.name")) return handlers["LogsService/AggregateLogs"]!(request);

      return {
        groups: [
          { values: ["cart-0"], count: 3n },
          { values: [""], count: 1n },
        ],
        other: 4n,
      };
    },
  };
  const { page, errors } = await openPage(browser, mock.url);
  await page.goto(`/logs?show=${"0e".repeat(16)}`);
  await page.getByRole("link", { name: "k8s.pod.name", exact: true }).click();
  const values = page.getByRole("region", { name: "Facet k8s.pod.name" });
  await values.getByText("4 records have other values").waitFor();
  await values.getByRole("link", { name: "cart-0" }).click();
  await expect.poll(() => requests.map((r) => r.logs?.query)).toContain("k8s.pod.name=cart-0");
  expect(errors).toEqual([]);
});
