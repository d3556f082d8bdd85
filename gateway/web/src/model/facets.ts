// The values of a field among the results of a search, with their counts.

import { compare } from "./compare";

export interface FacetValue {
  value: string;
  count: number;
}

/** Sums the counts of some groups by a value, and returns the largest sum first. It omits groups without a value. */
export function countBy<G>(
  groups: readonly G[],
  value: (group: G) => string | undefined,
  count: (group: G) => bigint,
): FacetValue[] {
  const sums = new Map<string, number>();

  for (const g of groups) {
    const key = value(g);
    if (key !== undefined) sums.set(key, (sums.get(key) ?? 0) + Number(count(g)));
  }

  return [...sums]
    .map(([value, count]) => ({ value, count }))
    .sort((a, b) => b.count - a.count || compare(a.value, b.value));
}

/** Stands for an empty attribute in an aggregation, whose groups have "" for a missing attribute. */
export const emptyValue = "\u{FDD0}"; // a noncharacter

/** Returns the value of an attribute that was grouped in several places, in the order in which a search looks it up. */
export function firstValue({ values }: { values: string[] }): string | undefined {
  const value = values.find(Boolean);
  return value === emptyValue ? "" : value;
}
