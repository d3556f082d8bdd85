// The small symbols that the page and the list of incidents share.

import { Severity } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Certainty } from "../gen/triflow/diagnosis/v1/view_pb";
import { certaintyLabels, type Mark, splitAround } from "../model/view";
import "./incident-marks.css";

const severityClasses: Record<Severity, string> = {
  [Severity.UNSPECIFIED]: "is-notice",
  [Severity.INFO]: "is-notice",
  [Severity.WARNING]: "is-warning",
  [Severity.CRITICAL]: "is-critical",
};

/** A shape for a severity. It must be accompanied by text. */
export function SeverityMark({ severity }: { severity: Severity }) {
  return <span class={`severity-mark ${severityClasses[severity]}`} aria-hidden="true" />;
}

/** Three bars for a confirmed cause, and fewer for a less certain one. It must be accompanied by text. */
export function CertaintyMeter({ certainty }: { certainty: Certainty }) {
  const [filled] = certaintyLabels[certainty] ?? [0];

  return (
    <span class="certainty-meter" aria-hidden="true">
      {[1, 2, 3].map((bar) => (
        <span key={bar} class={bar <= filled ? "is-filled" : undefined} />
      ))}
    </span>
  );
}

/** The letter of one of several suspects. */
export function Letter({ children }: { children: string }) {
  return <span class="letter">{children}</span>;
}

/** A text in which one part, such as a figure or a name, stands out. */
export function Emphasized({ text, part, mark = "usual" }: { text: string; part: string; mark?: Mark }) {
  const [before, found, after] = splitAround(text, part);

  return (
    <>
      {before}
      {found && <b class={`figure mark-${mark}`}>{found}</b>}
      {after}
    </>
  );
}

export function Tags({ labels }: { labels: string[] }) {
  return labels.map((label) => (
    <span key={label} class="incident-tag">
      {label}
    </span>
  ));
}
