/** Returns -1, 0 or 1 if a is less than, equal to or greater than b. Strings compare by code unit, not by locale. */
export function compare<T extends string | bigint>(a: T, b: T): number {
  if (a < b) return -1;
  return a > b ? 1 : 0;
}
