// Selects the part of a large service graph to draw.

import type { Link } from "./graph";

/** The number of nodes up to which a graph is readable and its layout is fast. */
export const maxNodes = 30;

/** Limits the callers and the dependencies at each distance, so that a column fits on the screen. */
export const maxPerLevel = 8;

/**
 * Returns at most maxNodes services. ranked lists all of them, most important first. Starting from the
 * seeds, it adds callers and dependencies breadth first, up to depth calls away.
 */
export function neighborhood(ranked: string[], links: Link[], seeds: string[], depth: number): Set<string> {
  const shown = new Set(seeds.slice(0, maxNodes));
  // A caller's other dependencies are not related to a seed, so each direction is followed separately.
  let [callers, callees] = [new Set(shown), new Set(shown)];
  for (let level = 0; level < depth && shown.size < maxNodes && callers.size + callees.size > 0; level++) {
    callers = new Set(links.filter((l) => callers.has(l.server) && !shown.has(l.client)).map((l) => l.client));
    callees = new Set(links.filter((l) => callees.has(l.client) && !shown.has(l.server)).map((l) => l.server));
    for (const found of [callers, callees]) {
      const added = ranked.filter((id) => found.has(id)).slice(0, Math.min(maxPerLevel, maxNodes - shown.size));
      for (const id of found) if (!added.includes(id)) found.delete(id);
      for (const id of added) shown.add(id);
    }
  }

  return shown;
}
