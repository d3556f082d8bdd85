import { FactTable, FoldedRows, RowGroup } from "../../components/facts";
import { Letter } from "../../components/incident-marks";
import { TimeOfDay } from "../../components/page";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Frame } from "../../model/frame";
import { pluralize } from "../../model/labels";
import { viewOf } from "../../model/view";
import { viewHref } from "./links";

/** The groups of facts, below their period and baseline. */
export function Facts({ incident, frame, periodName }: { incident: Incident; frame: Frame; periodName: string }) {
  const { groups, baselineLabel, omittedFacts } = viewOf(incident);
  if (groups.length === 0) return null;

  const heading = (
    <>
      <h2>Facts</h2>
      <p>
        {periodName}: <TimeOfDay ms={frame.period.from} /> to <TimeOfDay ms={frame.period.to} />.{" "}
        {baselineLabel && `Before: ${baselineLabel}.`}
      </p>
    </>
  );

  return (
    <section class="incident-facts" aria-label="Facts">
      <FactTable heading={heading} periodName={periodName}>
        {groups.map(({ label, facts, shown, summary }) => (
          <RowGroup key={label} label={<GroupLabel label={label} />}>
            <FoldedRows facts={facts} shown={shown} summary={shown === 0 ? summary : ""} frame={frame} />
          </RowGroup>
        ))}
      </FactTable>
      <div class="incident-facts-foot">
        {omittedFacts > 0 && <span class="muted">{pluralize(omittedFacts, "more fact")} omitted.</span>}{" "}
        <a class="text-action" href={viewHref(incident, "signals")}>
          Explore this period
        </a>
      </div>
    </section>
  );
}

/** A label in which the letter of a candidate looks as it does above. */
function GroupLabel({ label }: { label: string }) {
  const [, text, letter] = /^(.* )([AB])$/.exec(label) ?? [];
  if (!letter) return label;

  return (
    <>
      {text}
      <Letter>{letter}</Letter>
    </>
  );
}
