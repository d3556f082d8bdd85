// The SVG paths of the series of a fact.

import type { Sparkline } from "../gen/triflow/diagnosis/v1/diff_pb";

export const sparklineWidth = 156;
export const sparklineHeight = 26;

const bottom = sparklineHeight - 1;
const highestBar = sparklineHeight - 4;
/** Keeps a small count visible beside a large one. */
const lowestBar = 1.5;
/** The share of a step that its bar fills. */
const barShare = 0.72;

/** The gray and the colored part of a series. */
export interface SparklinePaths {
  usual: string;
  marked: string;
}

/** Draws a series. Its steps are colored from the position start (0 to 1) on, unless they are a part of totals. */
export function sparklinePaths({ values, totals, level }: Sparkline, start: number): SparklinePaths {
  const firstMarked = Math.max(0, Math.floor(start * values.length + 1e-6));
  if (level) return levelPaths(values, firstMarked);

  const highest = Math.max(...[...values, ...totals].filter(Number.isFinite));
  if (totals.length > 0) return { usual: bars(totals, highest), marked: bars(values, highest) };

  const before = values.map((value, i) => (i < firstMarked ? value : 0));
  const after = values.map((value, i) => (i < firstMarked ? 0 : value));
  return { usual: bars(before, highest), marked: bars(after, highest) };
}

function bars(values: number[], highest: number): string {
  const step = sparklineWidth / values.length;
  let path = "";

  for (const [i, value] of values.entries()) {
    if (!(value > 0)) continue;

    const x = (i + (1 - barShare) / 2) * step;
    const height = Math.max(lowestBar, (value / highest) * highestBar);
    path += `M${round(x)} ${bottom}v${round(-height)}h${round(step * barShare)}V${bottom}z`;
  }

  return path;
}

/** Draws a line of steps. A step without a value continues the previous one. */
function levelPaths(values: number[], firstMarked: number): SparklinePaths {
  const known = values.filter(Number.isFinite);
  const lowest = Math.min(0, ...known);
  const range = Math.max(...known) - lowest || 1;
  const step = sparklineWidth / values.length;

  const paths = { usual: "", marked: "" };
  let previous: number | undefined;

  for (const [i, value] of values.entries()) {
    const y = Number.isFinite(value) ? round(bottom - 1 - ((value - lowest) / range) * (highestBar - 2)) : previous;
    if (y === undefined) continue;

    const part = i < firstMarked ? "usual" : "marked";
    paths[part] ||= `M${round(i * step)} ${previous ?? y}`;
    paths[part] += `V${y}H${round((i + 1) * step)}`;
    previous = y;
  }

  return paths;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
