import { expect, test } from "vitest";
import { assignHues, hueCount } from "./colors";

test("assigns distinct hues regardless of input order", () => {
  const names = Array.from({ length: hueCount }, (_, i) => `service-${i}`);
  const assigned = assignHues(names);
  expect(new Set(assigned.values()).size).toBe(hueCount);
  expect(assignHues([...names].reverse())).toEqual(assigned);
});
