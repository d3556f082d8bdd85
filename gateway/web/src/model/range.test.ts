import { expect, test } from "vitest";
import { parseRange } from "./range";

const seconds = (n: bigint) => ({ seconds: n, nanos: 0 });

test.each([
  ["", { window: seconds(60n) }],
  ["window=7d", { window: seconds(604_800n) }],
  ["window=x&from=x&to=x", { window: seconds(60n) }],
  ["window=5m&to=1970-01-01T01:00:00Z", { window: seconds(300n), endTime: seconds(3600n) }],
  ["window=5m&from=1970-01-01T00:01:00Z", { startTime: seconds(60n) }],
])("converts ?%s to request fields", (query, request) => {
  expect(parseRange(new URLSearchParams(query), "1m").request).toEqual(request);
});
