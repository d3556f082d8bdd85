// Labels and parsing helpers for the Sampling page.

import type { ApiError } from "../api";
import { ConfigState } from "../gen/triflow/sampling/v1/agent_pb";
import { Verdict } from "../gen/triflow/sampling/v1/sampling_pb";
import type { Tone } from "./labels";

export const verdictLabels: Record<Verdict, [Tone, string]> = {
  [Verdict.UNSPECIFIED]: ["off", "Unknown"],
  [Verdict.KEEP]: ["good", "Kept"],
  [Verdict.DROP]: ["off", "Dropped"],
  [Verdict.FORGOTTEN]: ["off", "Expired"],
};

export const configLabels: Record<ConfigState, [Tone, string]> = {
  [ConfigState.UNSPECIFIED]: ["off", "Not reported"],
  [ConfigState.OFFERED]: ["busy", "Pending"],
  [ConfigState.APPLYING]: ["busy", "Applying"],
  [ConfigState.APPLIED]: ["good", "Applied"],
  [ConfigState.FAILED]: ["bad", "Failed"],
};

/** Extracts a trace ID from text such as a traceparent header or a URL. */
export function extractTraceId(text: string): string | undefined {
  return /(?<![0-9a-f])[0-9a-f]{32}(?![0-9a-f])/i.exec(text)?.[0].toLowerCase();
}

/** Groups validation errors by 1-based line number, skipping errors without one. */
export function errorsByLine(p: ApiError | undefined): Map<number, string> {
  const found = new Map<number, string>();
  for (const { description } of p?.fields ?? []) {
    const [, line, text] = /\bline (\d+): (.*)/s.exec(description) ?? [];
    if (line) found.set(Number(line), [found.get(Number(line)), text].filter(Boolean).join("; "));
  }

  return found;
}

/** Splits a unified diff into lines, omitting "No newline at end of file" markers. */
export function diffLines(diff: string): string[] {
  return diff.split("\n").filter((line) => line !== "" && !line.startsWith("\\"));
}

export function diffKind(line: string): "head" | "added" | "removed" | "same" {
  if (/^(?:@@|\+\+\+|---)/.test(line)) return "head";
  if (line.startsWith("+")) return "added";
  return line.startsWith("-") ? "removed" : "same";
}
