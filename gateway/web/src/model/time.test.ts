import { expect, test } from "vitest";
import { formatDuration, formatRelativeTime, tickStep, timestamp } from "./time";

test.each([
  [0, "0"],
  [0.0005, "500 ns"],
  [0.84, "840 µs"],
  [12.44, "12.4 ms"],
  [999.6, "1 s"],
  [200_000, "3 min 20 s"],
  [7_200_000, "2 h"],
  [-5, "−5 ms"],
  [Number.NaN, "–"],
])("formats %f ms as %s", (ms, text) => {
  expect(formatDuration(ms)).toBe(text);
});

test("pre-epoch timestamps have non-negative nanos", () => {
  expect(timestamp(-1)).toEqual({ seconds: -1n, nanos: 999_000_000 });
});

test("formats past and future times", () => {
  expect(formatRelativeTime(0, 180_000)).toBe("3 min ago");
  expect(formatRelativeTime(180_000, 0)).toBe("in 3 min");
});

test("a time axis has at least two labels, which do not overlap", () => {
  for (const width of [250, 330, 450, 1200]) {
    for (let range = 5000; range < 30 * 86_400_000; range *= 1.1) {
      const labels = range / tickStep(range, width);
      expect(labels).toBeGreaterThanOrEqual(2);
      expect(width / labels).toBeGreaterThan(58);
    }
  }
});
