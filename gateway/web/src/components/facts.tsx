import { useState } from "preact/hooks";
import type { Difference, Fact } from "../gen/triflow/diagnosis/v1/diff_pb";
import { factKindLabels, factLinks, periodBounds, storedScope } from "../model/difference";
import { pluralize } from "../model/labels";
import { absolute, type Bounds, rangeLabel } from "../model/range";
import { millis } from "../model/time";
import { diffHref } from "../range";
import { href } from "../router";
import { TimeOfDay } from "./page";
import { StatusIcon, Warnings } from "./status";
import "./facts.css";

/** Ranked facts, each with links to its data in the period. */
export function FactList({ facts, period }: { facts: Fact[]; period: Bounds }) {
  if (facts.length === 0) return null;

  return (
    <ol class="fact-list">
      {facts.map((fact, i) => (
        <li key={i} class={fact.notable ? "is-notable" : undefined}>
          <p class="fact-text">{fact.text}</p>
          <p class="fact-details">
            <strong>
              {fact.notable && <StatusIcon tone="warn" />}
              {fact.notable && <span class="sr-only">Notable:</span>} {factKindLabels[fact.kind]}
            </strong>
            {fact.onsetTime && (
              <span>
                since <TimeOfDay ms={millis(fact.onsetTime)} />
              </span>
            )}
            {factLinks(fact).map(({ label, path, query }) => (
              <a key={path} href={href(path, { ...query, ...absolute(period) })}>
                {label}
              </a>
            ))}
          </p>
        </li>
      ))}
    </ol>
  );
}

/** The number of stored facts that are shown at first, as in a notification. */
const leadingFacts = 3;

/** The facts that an incident or alert stores, with a link to the full view of their period and scope. */
export function StoredFacts({ difference }: { difference: Difference }) {
  const [expanded, setExpanded] = useState(false);
  const { summary, facts, warnings } = difference;
  if (!difference.period) return <p class="muted name">{summary}</p>;

  const period = periodBounds(difference.period);

  return (
    <div class="fact-stack">
      <p>
        {summary} <span class="muted">{rangeLabel(absolute(period))}</span>
      </p>
      <Warnings warnings={warnings} />
      <FactList facts={expanded ? facts : facts.slice(0, leadingFacts)} period={period} />
      <p class="links">
        {facts.length > leadingFacts && (
          <button type="button" class="button is-small" aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
            {expanded ? "Show fewer facts" : `Show ${pluralize(facts.length - leadingFacts, "more fact")}`}
          </button>
        )}
        <a href={diffHref(storedScope(difference), period)}>Explore this period</a>
      </p>
    </div>
  );
}
