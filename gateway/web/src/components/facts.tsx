import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Difference, Fact } from "../gen/triflow/diagnosis/v1/diff_pb";
import { periodBounds, storedScope } from "../model/difference";
import { type Frame, frameOf } from "../model/frame";
import { pluralize } from "../model/labels";
import { absolute, rangeLabel } from "../model/range";
import { diffHref } from "../range";
import { FactRows } from "./fact-row";
import { Icon } from "./icons";
import { Warnings } from "./status";
import "./facts.css";

/** The columns in which rows of facts are aligned, below an optional heading. */
export function FactTable({
  heading,
  periodName = "Now",
  children,
}: {
  heading?: ComponentChildren;
  /** The title of the column with the values of the period. */
  periodName?: string;
  children: ComponentChildren;
}) {
  return (
    <div class="fact-box">
      <div class="fact-table">
        <div class="fact-head">
          <div class="heading">{heading}</div>
          <span class="fact-before" aria-hidden="true">
            Before
          </span>
          <span class="fact-now" aria-hidden="true">
            {periodName}
          </span>
          <span class="fact-since" aria-hidden="true">
            Since
          </span>
        </div>
        {children}
      </div>
    </div>
  );
}

/** Some rows of a FactTable, with an optional label in the first column. */
export function RowGroup({ label, children }: { label?: ComponentChildren; children: ComponentChildren }) {
  return (
    <div class="fact-group">
      {label && <h3>{label}</h3>}
      <div class="fact-rows">{children}</div>
    </div>
  );
}

/** Rows of which the first shown are visible. The others fold behind their count and a summary. */
export function FoldedRows({
  facts,
  shown,
  summary = "",
  frame,
}: {
  facts: Fact[];
  shown: number;
  summary?: string;
  frame: Frame;
}) {
  const [expanded, setExpanded] = useState(false);

  // A row that hides one further fact would save no room.
  const visible = shown > 0 && facts.length === shown + 1 ? facts : facts.slice(0, shown);
  const folded = facts.slice(visible.length);

  return (
    <>
      <FactRows facts={visible} frame={frame} />
      {folded.length > 0 && (
        <button type="button" class="fact-fold" aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
          <span class="fact-count">
            {pluralize(folded.length, shown > 0 ? "more fact" : "fact")}
            <Icon name="chevron" />
          </span>{" "}
          <span class="fact-summary" title={summary}>
            {summary}
          </span>
        </button>
      )}
      {expanded && <FactRows facts={folded} frame={frame} />}
    </>
  );
}

/** A table of ranked facts, in which the notable ones are marked. By default, all are shown. */
export function FactList({ facts, shown = facts.length, frame }: { facts: Fact[]; shown?: number; frame: Frame }) {
  if (facts.length === 0) return null;

  return (
    <div class="fact-list">
      <FactTable>
        <RowGroup>
          <FoldedRows facts={facts} shown={shown} frame={frame} />
        </RowGroup>
      </FactTable>
    </div>
  );
}

/** The number of stored facts that are shown at first. */
const leadingFacts = 3;

/** The facts that an alert stores, with a link to the full view of their period and scope. */
export function StoredFacts({ difference }: { difference: Difference }) {
  const { summary, facts, warnings } = difference;
  if (!difference.period) return <p class="muted name">{summary}</p>;

  const period = periodBounds(difference.period);

  return (
    <div class="fact-stack">
      <p>
        {summary} <span class="muted">{rangeLabel(absolute(period))}</span>
      </p>
      <Warnings warnings={warnings} />
      <FactList facts={facts} shown={leadingFacts} frame={frameOf(difference, period)} />
      <p>
        <a href={diffHref(storedScope(difference), period)}>Explore this period</a>
      </p>
    </div>
  );
}
