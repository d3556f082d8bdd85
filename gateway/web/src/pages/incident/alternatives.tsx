import { Fold } from "../../components/page";
import { CauseKind, type Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel } from "../../model/incident";
import { serviceLabel } from "../../model/service";
import { viewOf } from "../../model/view";

/** Causes with a lower score are not worth a look. */
const minConfidence = 0.005;

/** The folded causes that rank below the candidates, and the rejected ones. */
export function Alternatives({ incident }: { incident: Incident }) {
  // After a correction, the first cause is an alternative too.
  const shown = incident.feedback?.confirmed === false ? 0 : viewOf(incident).candidates.length;
  const ranked = incident.causes.slice(shown).filter((c) => c.confidence >= minConfidence);
  const rejected = incident.rejectedCauses;
  if (ranked.length + rejected.length === 0) return null;

  return (
    <Fold title="Alternatives" count={ranked.length + rejected.length}>
      <ul class="incident-stack">
        {ranked.map((c) => (
          <li key={c.serviceId}>{c.label || causeLabel(c)}</li>
        ))}
        {rejected.map((c, i) => (
          <li key={i}>
            <strong>Rejected: {c.kind === CauseKind.UNKNOWN ? serviceLabel(c.serviceId) : causeLabel(c)}.</strong>{" "}
            {c.reason}
          </li>
        ))}
      </ul>
    </Fold>
  );
}
