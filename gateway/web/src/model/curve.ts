import type { Point, Spacing } from "./graph";

/** Returns SVG path data from the right side of one node, through the bends, to the left side of another. */
export function curve(from: Point, bends: readonly Point[], to: Point, spacing: Spacing): string {
  const half = spacing.nodeWidth / 2;
  let at = { x: from.x + half, y: from.y };
  let d = `M${at.x} ${at.y}`;
  for (const next of [...bends, to]) {
    const entry = { x: next.x - half, y: next.y };
    // Back edges curve outward by one layer gap.
    const swing = entry.x <= at.x ? spacing.layerGap : (entry.x - at.x) / 2;
    d += `C${at.x + swing} ${at.y} ${entry.x - swing} ${entry.y} ${entry.x} ${entry.y}`;
    at = { x: next.x + half, y: next.y };
    if (next !== to) d += `H${at.x}`;
  }

  return d;
}
