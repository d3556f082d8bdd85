import { expect, test } from "vitest";
import { layout } from "./graph";

const spacing = { nodeWidth: 100, nodeHeight: 40, layerGap: 50, nodeGap: 10 };

test("places callers to the left of callees", () => {
  const graph = layout(
    ["db", "cart", "web"],
    [
      { client: "web", server: "cart" },
      { client: "cart", server: "db" },
    ],
    spacing,
  );

  const x = (n: string) => graph.nodes.get(n)!.x;
  expect(x("web")).toBeLessThan(x("cart"));
  expect(x("cart")).toBeLessThan(x("db"));
});

test("tolerates cycles, self-loops and unknown nodes", () => {
  const links = [
    { client: "a", server: "b" },
    { client: "b", server: "a" },
    { client: "a", server: "a" },
    { client: "a", server: "gone" },
  ];

  expect([...layout(["a", "b"], links, spacing).nodes.keys()].sort()).toEqual(["a", "b"]);
});

test("is deterministic and avoids overlap", () => {
  const names = Array.from({ length: 12 }, (_, i) => `s${i}`);

  const links = names.flatMap((n, i) =>
    [2 * i + 1, 2 * i + 2].filter((k) => k < 12).map((k) => ({ client: n, server: `s${k}` })),
  );

  const graph = layout(names, links, spacing);
  const nodes = [...graph.nodes.values()];
  for (const a of nodes)
    for (const b of nodes)
      if (a !== b && a.layer === b.layer) expect(Math.abs(a.y - b.y)).toBeGreaterThanOrEqual(spacing.nodeHeight);
  expect(layout([...names].reverse(), links.toReversed(), spacing)).toEqual(graph);
});

test("routes long edges around intermediate nodes", () => {
  const links = [
    { client: "a", server: "b" },
    { client: "b", server: "c" },
    { client: "a", server: "c" },
  ];

  const graph = layout(["a", "b", "c"], links, spacing);
  expect(graph.bends.map((b) => b.length)).toEqual([0, 0, 1]);
  expect([...graph.nodes.keys()].sort()).toEqual(["a", "b", "c"]);
  const [bend, passed] = [graph.bends[2]![0]!, graph.nodes.get("b")!];
  expect(bend.x).toBe(passed.x);
  expect(Math.abs(bend.y - passed.y)).toBeGreaterThan(spacing.nodeHeight / 2);
});

test("keeps long edges within the bounds", () => {
  const names = [..."abcdef"];
  const links = names.flatMap((client, i) => names.slice(i + 1).map((server) => ({ client, server })));
  const { bends, height } = layout(names, links, spacing);
  expect(bends.flat().filter(({ y }) => y < 0 || y > height)).toEqual([]);
});

test("lays out an empty graph", () => {
  expect(layout([], [], spacing)).toEqual({ width: 0, height: 0, nodes: new Map(), bends: [] });
});

test("places pinned nodes in the first and last layers", () => {
  const pins = new Map([
    ["in", "first"],
    ["out", "last"],
    ["lost", "last"],
  ] as const);

  const links = [
    { client: "in", server: "one" },
    { client: "one", server: "two" },
    { client: "two", server: "out" },
    { client: "one", server: "lost" },
    { client: "out", server: "in" }, // back edge
  ];

  const graph = layout(["in", "one", "two", "idle", "out", "lost"], links, spacing, pins);
  const layers = Object.fromEntries([...graph.nodes].map(([n, p]) => [n, p.layer]));
  expect(layers).toEqual({ in: 0, one: 1, idle: 1, two: 2, out: 3, lost: 3 });
});
