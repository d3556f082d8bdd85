import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { FlameFormat, FlameFrameSchema, StatusFilter } from "../gen/triflow/assembly/v1/assembly_pb";
import {
  adjacentBox,
  buildFlame,
  flameExportUrl,
  frameChange,
  fullFlameViewport,
  selfTimes,
  visibleBoxes,
} from "./flame";
import { duration } from "./time";

const frame = (operation: string, depth: number, total: number, self: number, transit = 0) =>
  create(FlameFrameSchema, {
    serviceId: "shop",
    operation,
    depth,
    total: duration(total),
    self: duration(self),
    transit: duration(transit),
    spans: 1,
  });

const shop = buildFlame([
  frame("root", 0, 80, 10),
  frame("a", 1, 30, 30),
  frame("b", 1, 40, 0),
  frame("c", 2, 40, 40),
  frame("other", 0, 20, 0),
  frame("a", 1, 20, 20),
]);

const names = (boxes: ReturnType<typeof visibleBoxes>) => boxes.map((b) => shop.frames[b.row]!.operation);

test("places sibling frames side by side below their parent", () => {
  expect(shop.length).toBe(100);
  expect([...shop.left]).toEqual([0, 0, 30, 30, 80, 80]);
  expect([...shop.parent]).toEqual([-1, 0, 0, 2, -1, 4]);
  expect([...shop.subtree]).toEqual([4, 1, 2, 1, 2, 1]);
});

test("clips frames to the viewport", () => {
  const boxes = visibleBoxes(shop, { from: 30, to: 70 }, 0.01);
  expect(names(boxes)).toEqual(["root", "b", "c"]);
  expect(boxes.map((b) => [b.from, b.to])).toEqual(Array(3).fill([30, 70]));
});

test("merges 100,000 narrow frames and keeps them reachable by zooming", () => {
  const size = 100_000;
  const many = buildFlame([frame("root", 0, size, 0), ...Array(size).fill(frame("call", 1, 1, 1))]);
  let view = fullFlameViewport(many);
  for (let boxes = visibleBoxes(many, view, 0.01); boxes.at(-1)!.frames > 1; boxes = visibleBoxes(many, view, 0.01)) {
    expect(boxes.length).toBeLessThanOrEqual(102);
    expect(boxes.slice(1).reduce((sum, b) => sum + b.frames, 0)).toBe(Math.round(view.to - view.from));
    view = boxes.at(-1)!;
  }

  expect(visibleBoxes(many, view, 0.01).at(-1)!.row).toBe(size);
});

test("arrow keys select the parent, widest child and neighbors", () => {
  const boxes = visibleBoxes(shop, fullFlameViewport(shop), 0.01);

  const from = (index: number) =>
    ["ArrowUp", "ArrowDown", "ArrowLeft", "ArrowRight"].map((key) => adjacentBox(boxes, index, key));

  expect(from(0)).toEqual([0, 2, 0, 4]);
  expect(from(2)).toEqual([0, 3, 1, 5]);
  expect(adjacentBox(boxes, -1, "ArrowDown")).toBe(0);
});

test("sums self time across call paths", () => {
  const [first, second] = selfTimes(shop);
  expect(first).toMatchObject({ operation: "a", self: 50, share: 0.5, spans: 2 });
  expect(second).toMatchObject({ operation: "c", self: 40 });
});

test("an empty graph has no boxes", () => {
  const none = buildFlame([]);
  expect(visibleBoxes(none, fullFlameViewport(none), 0.01)).toEqual([]);
});

test("export URLs include the search filters", () => {
  expect(flameExportUrl({ traceId: "ab" }, FlameFormat.PPROF)).toBe(
    "/api/v1/traces/ab/flame-graph?format=FLAME_FORMAT_PPROF",
  );

  const traces = {
    service: "cart",
    status: StatusFilter.ERROR,
    minDuration: duration(250),
    attribute: ["a=1", "b=2"],
  };

  expect(decodeURIComponent(flameExportUrl({ traces }, FlameFormat.FOLDED))).toBe(
    "/api/v1/flame-graph?format=FLAME_FORMAT_FOLDED&traces.service=cart&traces.minDuration=0.250s" +
      "&traces.status=STATUS_FILTER_ERROR&traces.attribute=a=1&traces.attribute=b=2",
  );
});

test("self time excludes transit time", () => {
  const call = buildFlame([frame("call", 0, 100, 80, 70), frame("serve", 1, 20, 20)]);
  expect(selfTimes(call)[0]).toMatchObject({ operation: "call", self: 10, transit: 70, share: 0.8 });
});

test.each([
  { total: 40, baseTotal: 10, want: 0.75 },
  { total: 10, baseTotal: 40, want: -0.75 },
  { total: 10, baseTotal: 0, want: 1 },
  { total: 0, baseTotal: 0, want: 0 },
])("a frame of $total ms with a baseline of $baseTotal ms changes by $want", ({ total, baseTotal, want }) => {
  const frames = [create(FlameFrameSchema, { total: duration(total), baseTotal: duration(baseTotal) })];

  expect(frameChange(buildFlame(frames, { isDifferential: true }), 0)).toBe(want);
  expect(frameChange(buildFlame(frames), 0)).toBeUndefined();
});
