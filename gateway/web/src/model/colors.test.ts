import { expect, test } from "vitest";
import { hueOf, hues } from "./colors";

test("assigns distinct hues regardless of input order", () => {
  const names = Array.from({ length: hues }, (_, i) => `service-${i}`);
  const given = hueOf(names);
  expect(new Set(given.values()).size).toBe(hues);
  expect(hueOf([...names].reverse())).toEqual(given);
});
