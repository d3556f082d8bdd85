import { expect, test } from "vitest";
import { entityLabel, serviceLabel } from "./service";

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

test("labels entities", () => {
  const ids = ["service:cart,namespace=shop,environment=demo", "pod:shop/api-0", "queue:kafka@a%2Fb"];
  expect(ids.map(entityLabel)).toEqual(["cart (shop, demo)", "pod api-0", "kafka@a/b"]);
});
