import { expect, test } from "vitest";
import { maxPerLevel, neighborhood } from "./map";

const links = (text: string) => text.split(" ").map(([client, server]) => ({ client: client!, server: server! }));

test("follows callers and dependencies, but not siblings", () => {
  const graph = links("ab bc cd de bx yd");
  expect([...neighborhood([..."abcdexy"], graph, ["c"], 1)].join("")).toBe("cbd");
  expect([...neighborhood([..."abcdexy"], graph, ["c"], Infinity)].join("")).toBe("cbdae");
});

test("prefers important neighbors at the limit", () => {
  const ranked = Array.from({ length: 300 }, (_, i) => `s${i}`);
  const star = ranked.toReversed().map((server) => ({ client: "hub", server }));
  expect([...neighborhood(ranked, star, ["hub"], 2)]).toEqual(["hub", ...ranked.slice(0, maxPerLevel)]);
});
