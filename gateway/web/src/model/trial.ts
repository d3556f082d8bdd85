import { type TrialCount, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";

/** A comparison of the active and shadow policies. Ratios are NaN until a trace has been evaluated. */
export interface Change {
  traces: bigint;
  /** Fractions of spans kept by the active and shadow policies. */
  kept: number;
  trialKept: number;
  /** Numbers of traces kept by only one of the two sets. */
  lost: bigint;
  won: bigint;
}

export function changeOf(counts: readonly TrialCount[]): Change {
  const sum = (of: "traces" | "spans", which: (now: boolean, then: boolean) => boolean) =>
    counts
      .filter((c) => which(c.verdict === Verdict.KEEP, c.trialVerdict === Verdict.KEEP))
      .reduce((total, c) => total + c[of], 0n);
  const spans = Number(sum("spans", () => true));
  return {
    traces: sum("traces", () => true),
    kept: Number(sum("spans", (now) => now)) / spans,
    trialKept: Number(sum("spans", (_, then) => then)) / spans,
    lost: sum("traces", (now, then) => now && !then),
    won: sum("traces", (now, then) => !now && then),
  };
}

/** Sorts changed decisions first, then by descending trace count. */
export function otherwiseFirst(counts: readonly TrialCount[]): TrialCount[] {
  const same = (c: TrialCount) => Number(c.verdict === c.trialVerdict);
  return [...counts].sort((a, b) => same(a) - same(b) || Number(b.traces - a.traces));
}
