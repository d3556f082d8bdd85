import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { IncidentSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { DifferenceSchema, FactKind, FactSchema } from "../gen/triflow/diagnosis/v1/diff_pb";
import {
  chartBounds,
  chartQueries,
  factLink,
  incidentPeriod,
  labelScope,
  longestBaseline,
  searchScope,
  traceQuery,
} from "./difference";
import { requestTimes } from "./range";

const minute = 60_000;
const minutes = (from: number, to: number) => ({ from: from * minute, to: to * minute });

test("reads a scope from labels", () => {
  const labels = { service_name: "cart", span_name: "GET", http_route: "/cart", env: "prod" };
  expect(labelScope(labels)).toEqual({ service: "cart", route: "/cart", environment: "prod" });
});

test.each([
  ['service=cart operation="GET /cart" status=error', { service: "cart", route: "GET /cart" }],
  ["http.route=/cart", { service: "", route: "/cart" }],
  ["service=cart* -operation=health", { service: "", route: "" }],
  ["operation=a OR operation=b", {}],
])("reads a scope from the search %s", (query, want) => {
  expect(searchScope(query)).toEqual(want);
});

test("an incident has its stored period, or else its first 5 minutes", () => {
  const times = requestTimes(minutes(10, 600));
  const difference = { period: requestTimes(minutes(9, 11)) };

  expect(incidentPeriod(create(IncidentSchema, { ...times, difference }))).toEqual(minutes(9, 11));
  expect(incidentPeriod(create(IncidentSchema, times))).toEqual(minutes(10, 15));
});

test("selects the longest and latest part of a baseline", () => {
  const baseline = [minutes(0, 4), minutes(5, 9), minutes(10, 11)].map(requestTimes);

  expect(longestBaseline(create(DifferenceSchema, { baseline }))).toEqual(minutes(5, 9));
  expect(longestBaseline(create(DifferenceSchema))).toBeUndefined();
});

test("the time axis covers the baseline and ends soon after the period", () => {
  expect(chartBounds(minutes(20, 21), [minutes(10, 20)], 9000 * minute)).toEqual(minutes(10, 22));
  expect(chartBounds(minutes(20, 21), [], 21.5 * minute)).toEqual(minutes(19, 21.5));
});

test("a route is matched literally, with or without a method", () => {
  const route = "/cart/{id}";
  const pattern = String.raw`"(.* )?/cart/\\{id\\}"`;

  expect(traceQuery({ service: "cart", route }, "service=cart")).toBe(
    `service=cart { span:service = "cart" && (name =~ ${pattern} || span.http.route = "${route}") }`,
  );
  expect(chartQueries({ route }, minute).requests).toContain(`{span_name=~${pattern}}`);
});

test("links a fact to the data that its source names", () => {
  const link = (source: MessageInitShape<typeof FactSchema>["source"]) => factLink(create(FactSchema, { source }));

  expect(link(undefined)).toBeUndefined();
  expect(link({ templateId: "0e" })).toEqual({ path: "/logs", query: { q: "template=0e" } });
  expect(link({ serviceId: "cart", templateId: "0e", templateIds: ["0a", "0e"] })?.query).toEqual({
    q: "service=cart (template=0a OR template=0e)",
  });
  expect(link({ metric: "db.locks" })).toMatchObject({ path: "/explore", query: { filter: "db.locks" } });
  expect(link({ serviceId: "cart", spanName: "GET /", traceIds: ["ab"] })).toEqual({
    path: "/traces",
    query: { q: 'service=cart operation="GET /"' },
  });
  expect(link({ serviceId: "cart", spanName: "a", spanNames: ["a", "b"] })?.query).toEqual({
    q: "service=cart (operation=a OR operation=b)",
  });
  expect(link({ serviceId: "cart", traceIds: ["ab"] })).toEqual({ path: "/traces/ab" });
  expect(link({ serviceId: "cart" })).toEqual({ path: "/services/cart" });
});

test("the link of a fact of failures selects the failed spans", () => {
  const source = { serviceId: "cart", spanName: "get" };
  const query = (kind: FactKind, text: string) => factLink(create(FactSchema, { kind, text, source }))?.query?.q;

  expect(query(FactKind.TIME, "")).toBe("service=cart operation=get");
  expect(query(FactKind.FAILURE, '8 of 9 fail: "ended with status 404"')).toBe(
    "service=cart operation=get status=error",
  );
  expect(query(FactKind.FAILURE, "8 of 9 are rejected with status 403.")).toBe(
    'service=cart operation=get (http.response.status_code=403 OR http.status_code=403 OR "status"=403)',
  );
  expect(query(FactKind.FAILURE, "8 of 9 are rejected with status NOT_FOUND after 3 ms.")).toContain(
    'rpc.grpc.status_code=~"(?i)5|NOT_?FOUND"',
  );
  expect(query(FactKind.FAILURE, '8 of 9 record an error after 2 s: "timeout"')).toContain(
    "(status=error OR event=exception OR error.message=*",
  );
});
