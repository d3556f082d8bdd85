import { expect, test } from "vitest";
import { attributeList, parseSearch, searchText, withAttribute } from "./search";

test("search text round-trips", () => {
  const fields = { operation: "GET /cart", min: "200ms", max: "", attribute: "http.route=/cart user.tier=gold" };
  expect(parseSearch(searchText(fields))).toEqual({
    operation: "GET /cart",
    min: "200ms",
    attribute: "http.route=/cart user.tier=gold",
  });
});

test("parses a bare word as an operation", () => {
  expect(parseSearch("checkout")).toEqual({ operation: "checkout" });
});

test("attribute values may contain spaces and quotes", () => {
  for (const value of ["SELECT 1", 'SELECT "a b" FROM t', "C:\\a b\\", '["a","b"]', '"a"', ""]) {
    const { attribute } = parseSearch(withAttribute("user!=ada", "db.statement", value));
    expect(attributeList(attribute!)).toEqual(["user!=ada", `db.statement=${value}`]);
  }
});
