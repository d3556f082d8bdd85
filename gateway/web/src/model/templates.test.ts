import { expect, test } from "vitest";
import { isGrowing, splitRange } from "./templates";

test.each([
  { earlier: 300, recent: 100, want: false },
  { earlier: 300, recent: 190, want: false },
  { earlier: 300, recent: 200, want: true },
  { earlier: 3, recent: 3, want: false },
  { earlier: 0, recent: 3, want: false },
  { earlier: 0, recent: 4, want: true },
])("$earlier records in 45 minutes and $recent in the last 15: growing is $want", ({ want, ...counts }) => {
  expect(isGrowing(counts, splitRange({ from: 0, to: 3_600_000 }))).toBe(want);
});
