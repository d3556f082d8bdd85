import { expect, test } from "vitest";
import { serviceLabel } from "./service";

test.each([
  ["api", "api"],
  ["api,namespace=shop", "api (shop)"],
  ["api,environment=prod", "api (prod)"],
  ["api,namespace=shop,environment=prod", "api (shop, prod)"],
  ["a,,namespace=b", "a,namespace=b"],
  ["a,,,namespace=b", "a, (b)"],
  ["a,b", "a,b"],
])("the label of %s is %s", (id, label) => {
  expect(serviceLabel(id)).toBe(label);
});
