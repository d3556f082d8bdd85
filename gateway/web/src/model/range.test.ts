import { expect, test } from "vitest";
import {
  allTime,
  last,
  parseTime,
  rangeError,
  rangeLabel,
  requestedRange,
  searchTimes,
  shift,
  stepOf,
  zoomOut,
} from "./range";

const now = Date.parse("2026-01-02T10:00:00Z");

test("parses relative and absolute times", () => {
  expect(["now", "now-90m", "2026-01-02T12:00:00+01:00", `${now}`].map((t) => parseTime(t, now) - now)).toEqual([
    0, -5_400_000, 3_600_000, 0,
  ]);
  expect(parseTime("2026-01-02", now)).toBe(new Date(2026, 0, 2).getTime());
  expect(parseTime("2026-01-02 22:30", now)).toBe(new Date(2026, 0, 2, 22, 30).getTime());
  const day = (isEnd: boolean) => new Date(parseTime("now-1d/d", new Date(2026, 0, 2, 9).getTime(), isEnd));
  expect([day(false), day(true)]).toEqual([new Date(2026, 0, 1), new Date(2026, 0, 2)]);
  for (const text of ["", "yesterday", "now-1y", "2026-02-30", "2026-01-02 25:00", "2026", "1767348000"])
    expect(parseTime(text, now), text).toBeNaN();
});

test("rejects invalid ranges", () => {
  expect(rangeError(last("1h"), now)).toBe("");
  expect(rangeError({ from: "now-1h", to: "soon" }, now)).toContain('"soon" is not a time');
  expect(rangeError({ from: "now-1h", to: "now-2h" }, now)).toContain("before the end");
});

test("a default range in the past keeps its end", () => {
  const past = { from: "2025-01-01T10:00:00Z", to: "2025-01-01T10:15:00Z" };
  const requested = (query: string) => requestedRange(new URLSearchParams(query), past);

  expect(requested("view=flame")).toEqual(past);
  expect(requested("from=now-1h")).toEqual(last("1h"));
  expect(requested("from=now-2h&to=now-1h")).toEqual({ from: "now-2h", to: "now-1h" });
});

test("labels ranges", () => {
  expect(
    [last("1h"), last("7d"), allTime, { from: "2026-01-01 22:00", to: "2026-01-01 23:30" }].map(rangeLabel),
  ).toEqual(["Last 1 hour", "Last 7 days", "All time", "2026-01-01 22:00:00 to 23:30:00"]);
});

test("shifts and zooms out without entering the future", () => {
  const earlier = shift(last("1h"), -0.5, now);
  expect(earlier).toEqual({ from: "2026-01-02T08:30:00Z", to: "2026-01-02T09:30:00Z" });
  expect(shift(earlier, 1, now)).toEqual({ from: "2026-01-02T09:00:00Z", to: "2026-01-02T10:00:00Z" });
  expect(zoomOut(earlier, now)).toEqual({ from: "2026-01-02T08:00:00Z", to: "2026-01-02T10:00:00Z" });
  expect(zoomOut(last("15m"), now)).toEqual(last("30m"));
});

test("leaves the bounds of all time open", () => {
  expect(searchTimes(allTime, now)).toEqual({ startTime: undefined, endTime: undefined });
});

test("chooses round steps", () => {
  expect([60_000, 3_600_000, 600 * 86_400_000].map((to) => stepOf({ from: 0, to }, 60))).toEqual([
    1000,
    60_000,
    10 * 86_400_000,
  ]);
});
