// The values of a field among the results of a search, with their counts.

import { compare } from "./compare";

export interface FacetValue {
  value: string;
  count: number;
}

/** Sums the counts of some groups by a value, and returns the largest sum first. It omits the empty value. */
export function countBy<G>(
  groups: readonly G[],
  value: (group: G) => string,
  count: (group: G) => bigint,
): FacetValue[] {
  const sums = new Map<string, number>();
  for (const g of groups) sums.set(value(g), (sums.get(value(g)) ?? 0) + Number(count(g)));
  sums.delete("");

  return [...sums]
    .map(([value, count]) => ({ value, count }))
    .sort((a, b) => b.count - a.count || compare(a.value, b.value));
}

/** Returns the value of an attribute that was grouped in several places, in the order in which a search looks it up. */
export const firstValue = ({ values }: { values: string[] }): string => values.find(Boolean) ?? "";
