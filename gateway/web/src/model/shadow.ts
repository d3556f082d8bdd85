import { type ShadowCount, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";

/** A comparison of the active and shadow policies. Ratios are NaN until a trace has been evaluated. */
export interface ShadowSummary {
  traces: bigint;
  /** Fractions of spans kept by the active and shadow policies. */
  activeRatio: number;
  shadowRatio: number;
  /** Numbers of traces kept by only one of the two sets. */
  activeOnly: bigint;
  shadowOnly: bigint;
}

export function summarizeShadow(counts: readonly ShadowCount[]): ShadowSummary {
  const sum = (field: "traces" | "spans", include: (active: boolean, shadow: boolean) => boolean) =>
    counts
      .filter((c) => include(c.verdict === Verdict.KEEP, c.shadowVerdict === Verdict.KEEP))
      .reduce((total, c) => total + c[field], 0n);

  const spans = Number(sum("spans", () => true));

  return {
    traces: sum("traces", () => true),
    activeRatio: Number(sum("spans", (active) => active)) / spans,
    shadowRatio: Number(sum("spans", (_, shadow) => shadow)) / spans,
    activeOnly: sum("traces", (active, shadow) => active && !shadow),
    shadowOnly: sum("traces", (active, shadow) => !active && shadow),
  };
}

/** Sorts changed decisions first, then by descending trace count. */
export function changedFirst(counts: readonly ShadowCount[]): ShadowCount[] {
  const same = (c: ShadowCount) => Number(c.verdict === c.shadowVerdict);
  return [...counts].sort((a, b) => same(a) - same(b) || Number(b.traces - a.traces));
}
