import { expect, test } from "vitest";
import { gridStep, highestWithoutSpikes, type Marker, placeFlags, timeTicks } from "./bar-chart";

// One millisecond of this axis is one pixel of a chart of 800 pixels.
const axis = { from: 0, to: 800 };

const marker = (time: number, kind: Marker["kind"] = "change"): Marker => ({
  time,
  kind,
  title: "",
  text: "x".repeat(30),
});

test("a change is labeled on its left, and the page on its right", () => {
  expect(placeFlags([marker(400), marker(420, "page")], axis, 800)).toMatchObject([
    { x: 400, side: "left", row: 0 },
    { x: 420, side: "right", row: 0 },
  ]);
});

test("a label changes its side at the edge, and a marker outside the axis is omitted", () => {
  expect(placeFlags([marker(-1), marker(20), marker(790, "page"), marker(801)], axis, 800)).toMatchObject([
    { side: "right" },
    { side: "left" },
  ]);
});

test("labels at one time fill both sides of two rows, and then only the line remains", () => {
  const flags = placeFlags(Array(5).fill(marker(400)), axis, 800);

  expect(flags.slice(0, 4).map(({ side, row }) => `${side} ${row}`)).toEqual([
    "left 0",
    "right 0",
    "left 1",
    "right 1",
  ]);
  expect(flags[4]?.width).toBe(0);
});

test("on a phone, a long first label spans the chart", () => {
  expect(placeFlags([marker(400), marker(700, "page")], axis, 320)).toMatchObject([
    { side: "across", width: 320, row: 0 },
    { side: "left", row: 1 },
  ]);
});

test("a single spike does not set the scale, but a lasting rise does", () => {
  const usual = new Array<number>(20).fill(10);

  expect(highestWithoutSpikes([...usual, 14, 110])).toBe(14);
  expect(highestWithoutSpikes([...usual, 100, 100, 100, 110])).toBe(110);
  expect(highestWithoutSpikes([0, 1, 110])).toBe(110);
});

test("two grid steps reach the highest value", () => {
  expect([0, 3, 17, 29, 1234].map(gridStep)).toEqual([1, 2, 10, 15, 800]);
});

test("ticks keep clear of the edges, and have no seconds if they are minutes apart", () => {
  const from = new Date(2026, 0, 2, 10, 0).getTime();
  expect(timeTicks({ from, to: from + 20 * 60_000 }, 400).map((t) => t.label)).toEqual(["10:05", "10:10", "10:15"]);
});
