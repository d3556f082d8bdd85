import { expect, test } from "vitest";
import { formatBytes, formatCount, formatPercent, formatRate, formatShort, niceStep } from "./number";

test("never rounds a fraction to 0% or 100%", () => {
  expect(formatPercent(0)).toBe("0 %");
  expect(formatPercent(0.0001)).toBe("<0.1 %");
  expect(formatPercent(0.9999)).toBe(">99.9 %");
  expect(formatPercent(1)).toBe("100 %");
});

test("formats numbers, rates and counts", () => {
  expect(formatShort(999.6)).toBe("1k");
  expect(formatShort(1234)).toBe("1.23k");
  expect(formatRate(0.05)).toBe("3/min");
  expect(formatCount(12480n)).toBe("12\u202f480");
});

test("axis steps are round numbers", () => {
  expect(niceStep(0.3)).toBe(0.5);
});

test("formats byte sizes", () => {
  expect([0, 840, 62_600_000, 1e12].map(formatBytes)).toEqual(["0 B", "840 B", "62.6 MB", "1000 GB"]);
  expect(formatBytes(2048n)).toBe("2.05 kB");
});
