import { expect, test } from "vitest";
import {
  attributeCondition,
  attributeKeys,
  conjuncts,
  isStructural,
  narrow,
  parseQueryError,
  selectedService,
  serviceCondition,
  slotAt,
  withService,
} from "./search";

test("quotes keys and values that have a special meaning", () => {
  expect(attributeCondition("http.route", "/cart")).toBe("http.route=/cart");
  expect(attributeCondition("status", 'a "b"*', "!=")).toBe('"status"!="a \\"b\\"\\*"');
});

test("narrows a query without changing its meaning", () => {
  expect(narrow("", "a=1")).toBe("a=1");
  expect(narrow("a=1 b=2", "a=1")).toBe("a=1 b=2");
  expect(narrow("a=1 or b=2", "c=3")).toBe("(a=1 or b=2) c=3");
  expect(narrow("(a=1 OR b=2)", "c=3")).toBe("(a=1 OR b=2) c=3");
});

test.each([
  ["|", { start: 0, end: 0, prefix: "" }],
  ["a=1 se|", { start: 4, end: 6, prefix: "se" }],
  ["a=1 |", { start: 4, end: 4, prefix: "" }],
  ["(service != ch|eck)", { start: 12, end: 17, prefix: "ch", field: "service" }],
  ['operation="GET /c|', { start: 10, end: 17, prefix: "GET /c", field: "operation" }],
  ['"a phr|', undefined],
  ["{ status = |}", { start: 11, end: 11, prefix: "", field: "status" }],
])("finds the completion slot in %s", (text, want) => {
  expect(slotAt(text.replace("|", ""), text.indexOf("|"))).toEqual(want);
});

test("extracts attribute keys and the service", () => {
  const query = 'service=a servce=b resource.zone!="x y=1" timeout { .c = 1 }';
  expect(attributeKeys(query)).toEqual(["servce", "zone"]);
  expect(serviceCondition(query)).toBe("service=a");
  expect(serviceCondition("service=a OR service=b")).toBe("");
});

test("parses error positions", () => {
  expect(parseQueryError("character 9: want a value")).toEqual({ index: 8, message: "want a value" });
  expect(parseQueryError("1:5: parse error: unclosed")).toEqual({ index: 4, message: "unclosed" });
  expect(parseQueryError("too long")).toBeUndefined();
});

test.each([
  ["", "cart", "service=cart"],
  ['status=error service="my api"', "a $& b", 'status=error service="a $& b"'],
  ["service=cart status=error", "", "status=error"],
  ["service=cart AND status=error", "", "status=error"],
  ["a && service = cart&&b", "", "a b"],
  ['NOT retry "service=cart AND" service=cart', "", 'NOT retry "service=cart AND"'],
  ["service=a OR b", "cart", "(service=a OR b) service=cart"],
  ["a OR b", "cart", "(a OR b) service=cart"],
])("selects a service in %j", (query, service, want) => {
  expect(withService(query, service)).toBe(want);
  expect(selectedService(want)).toBe(service);
});

test("splits every sequence of up to three conditions, with any separator, into those conditions", () => {
  const conditions = [
    "a=1",
    "b >= 2",
    "NOT c",
    'd="x AND (y="',
    "(e OR f)",
    "{ .g = 1 || .h = 2 }",
    '"i ="',
    "-j",
    "k!=l",
  ];

  for (const separator of [" ", "  AND ", " and ", "&&", " && "])
    for (const a of conditions)
      for (const b of conditions)
        for (const c of conditions) expect(conjuncts([a, b, c].join(separator))).toEqual([a, b, c]);
});

test.each([
  ["{ kind = server } >> { status = error }", true],
  ["({ .a = 1 }) !~ { .b = 2 }", true],
  ["{ .a = 1 } | count() > 1", true],
  ["{ .a = 1 } || { .b = 2 } duration>1s", false],
  ['"} > {"', false],
])("isStructural(%j) is %s", (query, want) => expect(isStructural(query)).toBe(want));
