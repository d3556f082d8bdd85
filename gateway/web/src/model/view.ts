// Prepares the view of an incident, which the server builds, for display.

import { create } from "@bufbuild/protobuf";
import { type Incident, Severity, TimelineEventKind } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Fact, type FactRow, FactRowSchema, Tone } from "../gen/triflow/diagnosis/v1/diff_pb";
import {
  Certainty,
  FactGroupKind,
  type ImpactView,
  ImpactViewSchema,
  type IncidentView,
  IncidentViewSchema,
} from "../gen/triflow/diagnosis/v1/view_pb";
import type { Marker } from "./bar-chart";
import { formatTime, millis } from "./time";

/** The meaning of a value. The class "mark-NAME" has its colors. */
export type Mark = "usual" | "failed" | "slow" | "change";

const marks: Record<Tone, Mark> = {
  [Tone.UNSPECIFIED]: "usual",
  [Tone.FAILED]: "failed",
  [Tone.SLOW]: "slow",
  [Tone.CHANGE]: "change",
};

export function markOf(tone: Tone): Mark {
  return marks[tone] ?? "usual";
}

/** Returns the view of an incident, or an empty one. */
export function viewOf({ view }: Incident): IncidentView {
  return view ?? create(IncidentViewSchema);
}

/** Returns the impact of an incident. Without a view, it has only the title. */
export function impactOf({ view, title }: Incident): ImpactView {
  return view?.impact ?? create(ImpactViewSchema, { title, caption: title });
}

/** Returns the row of a fact. A fact of an older version has only its sentence. */
export function rowOf({ row, text }: Fact): FactRow {
  return row ?? create(FactRowSchema, { signal: text });
}

/** Splits a value such as "108 of 163" into the part to emphasize and the rest. */
export function splitValue(value: string): [string, string] {
  const at = value.indexOf(" of ");
  return at < 0 ? [value, ""] : [value.slice(0, at), value.slice(at)];
}

/** Splits a text around the first occurrence of a part as a whole word. Without one, the last two results are empty. */
export function splitAround(text: string, part: string): [string, string, string] {
  const isWordCharacter = (i: number) => /[\w@-]/.test(text.charAt(i));

  for (let at = part ? text.indexOf(part) : -1; at >= 0; at = text.indexOf(part, at + 1)) {
    const end = at + part.length;
    if (!isWordCharacter(at - 1) && !isWordCharacter(end)) return [text.slice(0, at), part, text.slice(end)];
  }

  return [text, "", ""];
}

/** The number of filled bars, of three, and the label in a list. */
export const certaintyLabels: Record<Certainty, [number, string]> = {
  [Certainty.UNSPECIFIED]: [0, "Unknown"],
  [Certainty.UNKNOWN]: [0, "Unknown"],
  [Certainty.POSSIBLE]: [1, "Suspected"],
  [Certainty.TWO_CANDIDATES]: [1, "Tied suspects"],
  [Certainty.LIKELY]: [2, "Likely"],
  [Certainty.CONFIRMED]: [3, "Confirmed"],
  [Certainty.STATED]: [3, "Set by a user"],
};

/** Returns "A" for the first candidate and "B" for the second. */
export function candidateLetter(index: number): string {
  return "ABC".charAt(index);
}

/** Returns the file and line of a stack frame: "tax.js:88" for "rate (/app/tax.js:88)". Other text is returned as it is. */
export function frameLocation(frame: string): string {
  return /([^\s/\\(:]+:\d+)(?::\d+)?\)?$/.exec(frame)?.[1] ?? frame;
}

/** Joins as many names as fit into some characters, but at least one, and counts the others: "cart, ads and 2 more". */
export function fitNames(names: string[], maxCharacters: number): string {
  for (let shown = names.length; ; shown--) {
    const rest = shown < names.length ? ` and ${names.length - shown} more` : "";
    const text = names.slice(0, shown).join(", ") + rest;
    if (shown <= 1 || text.length <= maxCharacters) return text;
  }
}

const fixPrefix = "Remediation started: ";

/** Returns the events to mark in the chart, most important first: the first change, the page, fixes and further changes. */
export function chartMarkers({ view, messages, timeline, live }: Incident): Marker[] {
  const changed = view?.groups.find((g) => g.kind === FactGroupKind.CHANGED);
  const changes: Marker[] = [];

  // The folded changes, and further ones at the same time, would only crowd the chart.
  for (const fact of changed?.facts.slice(0, Math.max(1, changed.shown)) ?? []) {
    const marker = changeMarker(fact);
    if (fact.onsetTime && !changes.some(({ time }) => time === marker.time)) changes.push(marker);
  }

  const pages: Marker[] = [];
  const page = messages.find((m) => m.severity > Severity.INFO);
  if (page) {
    const time = millis(page.createTime ?? page.time);
    pages.push({ time, kind: "page", title: "", text: `${live ? "Page" : "Would page"} at ${formatTime(time)}` });
  }

  const fixes = timeline
    .filter((e) => e.kind === TimelineEventKind.REMEDIATION && e.description.startsWith(fixPrefix))
    .map(
      (e): Marker => ({
        time: millis(e.time),
        kind: "change",
        title: "Fix",
        text: e.description.slice(fixPrefix.length),
      }),
    );

  return [...changes.slice(0, 1), ...pages, ...fixes, ...changes.slice(1)];
}

function changeMarker(fact: Fact): Marker {
  const { entity, signal, quote, now } = rowOf(fact);
  const text = quote ? `“${quote}”` : `${signal} ${now}`.trim();
  return { time: millis(fact.onsetTime), kind: "change", title: entity, text };
}
