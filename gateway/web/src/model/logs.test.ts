import { expect, test } from "vitest";
import { logFilters, logRequest, withTimeBounds } from "./logs";

const now = Date.parse("2026-01-02T10:00:00Z");
const hour = 3_600_000;

test("builds a request from query parameters", () => {
  const filters = logFilters(
    new URLSearchParams("service=cart&severity=17&attribute=a=1 b!=2&from=2026-01-02T10:00:00Z&to=x"),
  );
  expect(logRequest(filters)).toMatchObject({
    service: "cart",
    minSeverityNumber: 17,
    attribute: ["a=1", "b!=2"],
    startTime: { seconds: BigInt(now / 1000) },
    endTime: undefined,
  });
});

test.each([
  ["", now - hour, now],
  ["from=2026-01-02T07:00:00Z", now - 3 * hour, now],
  ["to=2026-01-02T09:00:00Z", now - 2 * hour, now - hour],
  ["from=2026-01-02T11:00:00Z", now + hour, now + hour + 1],
])("query %j covers %d to %d", (query, from, to) => {
  expect(withTimeBounds(logFilters(new URLSearchParams(query)), now)).toMatchObject({ from, to });
});
