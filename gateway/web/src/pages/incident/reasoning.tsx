import { Fold } from "../../components/page";
import { CauseKind, type Incident, type RejectedCause } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel, rankChanges } from "../../model/incident";
import { serviceLabel } from "../../model/service";
import { ChangeLine } from "./changes";
import { EvidenceList } from "./evidence";
import { PropagationMap } from "./propagation";

/** The folded support for the first cause, and the alternatives to it. It omits what the summary shows. */
export function Reasoning({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  if (!cause) return <OtherChanges incident={incident} />;

  return (
    <>
      {cause.evidence.length > 0 && (
        <Fold title="Evidence" count={cause.evidence.length}>
          <EvidenceList evidence={cause.evidence} incident={incident} />
        </Fold>
      )}
      <Fold title="Alternatives">
        <div class="incident-stack is-loose">
          <RankedCauses incident={incident} />
          <Rejected causes={incident.rejectedCauses} />
        </div>
      </Fold>
      {cause.propagationPath.length > 1 && (
        <Fold title="Service map">
          <PropagationMap cause={cause} incident={incident} />
        </Fold>
      )}
      <OtherChanges incident={incident} />
    </>
  );
}

function OtherChanges({ incident }: { incident: Incident }) {
  const changes = rankChanges(incident);
  const otherChanges = changes.slice(changes[0]?.implicated ? 1 : 0);
  const stated = new Set(incident.causes[0]?.evidence.map((e) => e.statement));
  if (otherChanges.length === 0) return null;

  return (
    <Fold title={otherChanges.length < changes.length ? "Other changes" : "Changes"} count={otherChanges.length}>
      <ul class="incident-stack">
        {otherChanges.map((c, i) => (
          <li key={i}>
            <ChangeLine change={c} incident={incident} />
            {!stated.has(c.assessment) && <p class="muted">{c.assessment}</p>}
          </li>
        ))}
      </ul>
    </Fold>
  );
}

/** Causes with a lower score are not worth a look. */
const minConfidence = 0.005;

function RankedCauses({ incident }: { incident: Incident }) {
  const causes = incident.causes.filter((c, i) => i === 0 || c.confidence >= minConfidence);
  if (causes.length < 2) return null;

  return (
    <div class="incident-stack">
      <h3>Ranked causes</h3>
      <ol class="incident-stack">
        {causes.map((c, i) => (
          <li key={c.serviceId}>
            <div class="cause-head">
              <strong>
                {causeLabel(c)}
                {c.tied && " (tied)"}
              </strong>
            </div>
            {i > 0 && c.evidence.length > 0 && (
              <details>
                <summary>Evidence</summary>
                <EvidenceList evidence={c.evidence} incident={incident} />
              </details>
            )}
          </li>
        ))}
      </ol>
    </div>
  );
}

function Rejected({ causes }: { causes: RejectedCause[] }) {
  return (
    <div class="incident-stack">
      <h3>Rejected alternatives</h3>
      {causes.length === 0 && <p class="muted">No alternatives were rejected.</p>}
      <ul class="incident-stack">
        {causes.map((c, i) => (
          <li key={i}>
            <strong>{c.kind === CauseKind.UNKNOWN ? serviceLabel(c.serviceId) : causeLabel(c)}:</strong> {c.reason}
          </li>
        ))}
      </ul>
    </div>
  );
}
