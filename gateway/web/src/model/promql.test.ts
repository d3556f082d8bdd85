import { expect, test } from "vitest";
import {
  distinctLabels,
  expandIntervals,
  matchedLabels,
  promqlSlotAt,
  relatedSearches,
  resourceMatchers,
  unitOf,
} from "./promql";

test.each([
  ["rate(ht|", { kind: "metric", start: 5, prefix: "ht" }],
  ["up{|}", { kind: "label", metric: "up", prefix: "" }],
  ['up{a="b", jo|', { kind: "label", metric: "up", prefix: "jo" }],
  ["up{job=|", { kind: "value", field: "job", start: 7, end: 7 }],
  ['up{job=~"c|art"}', { kind: "value", field: "job", start: 8, end: 14, prefix: "c" }],
  ['up{job="a"} / ot|', { kind: "metric", prefix: "ot" }],
  ["sum by (a, |", { kind: "label", metric: "" }],
  ["rate(up[5|", undefined],
  ["sum(up)|", undefined],
])("finds the completion slot in %s", (text, want) => {
  expect(promqlSlotAt(text.replace("|", ""), text.indexOf("|"))).toEqual(want && expect.objectContaining(want));
});

test("expands intervals without moving later text", () => {
  expect(expandIntervals("rate(a[$__rate_interval]) b[$__interval]", 60_000, 0)).toBe(
    "rate(a[240s            ]) b[60s        ]",
  );
});

test.each([
  ['topk(3, a_seconds{b="c"})', "s"],
  ["histogram_quantile(0.9, sum by (le) (rate(a_seconds_bucket[5m])))", "s"],
  ["a_bytes / 1024", ""],
  ["count(a_bytes)", ""],
  ["rate(a_seconds_count[5m])", ""],
])("infers the unit of %s", (query, unit) => expect(unitOf(query)).toBe(unit));

test("derives searches from labels and matchers", () => {
  const labels = { ...matchedLabels('a{job="shop/cart", b="1"} / a{b="2"}'), span_name: "GET /" };
  expect(labels).not.toHaveProperty("b");
  expect(relatedSearches(labels)).toEqual({ traces: 'service=cart operation="GET /"', logs: "service=cart" });
});

test("carries status patterns and errors into searches", () => {
  expect(relatedSearches({}, 'a{http_response_status_code=~"5.."}').traces).toBe('http.response.status_code=~"5.."');
  expect(relatedSearches({}, "avg(triflow_service_error_ratio)")).toEqual({
    traces: "status=error",
    logs: "severity>=error",
  });
});

test("omits labels that all series share", () => {
  expect(distinctLabels([{ a: "1", b: "1" }, { a: "1" }])).toEqual([{ b: "1" }, {}]);
});

test("selects the metrics that a service sends", () => {
  expect(resourceMatchers("web")).toBe('{service_name="web"}');
  expect(resourceMatchers("web,environment=eu.1")).toBe(
    String.raw`{service_name="web", deployment_environment_name=~"eu\\.1|"}`,
  );
});

test("a series links to its own service if another namespace has the same name", () => {
  expect(relatedSearches({ job: "us/db", service_name: "db", service_namespace: "us" }).logs).toBe(
    'service="db,namespace=us"',
  );
  expect(relatedSearches({ client: "db", client_service_namespace: "us" }).logs).toBe('service="db,namespace=us"');
});
