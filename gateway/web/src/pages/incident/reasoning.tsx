import { Section } from "../../components/page";
import { Confidence } from "../../components/status";
import {
  CauseKind,
  type Incident,
  type RejectedCause,
  type WhyStep,
} from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel } from "../../model/incident";
import { serviceLabel } from "../../model/service";
import { EvidenceLinks, EvidenceList } from "./evidence";
import { Propagation } from "./propagation";

/** The support for the first cause, and the alternatives to it. */
export function Reasoning({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  if (!cause) return null;
  return (
    <>
      {cause.whyChain.length > 0 && <WhyChain steps={cause.whyChain} incident={incident} />}
      {cause.propagationPath.length > 1 && <Propagation cause={cause} incident={incident} />}
      {cause.evidence.length > 0 && (
        <Section title="Evidence">
          <EvidenceList evidence={cause.evidence} incident={incident} />
        </Section>
      )}
      <RankedCauses incident={incident} />
      <Rejected causes={incident.rejectedCauses} />
    </>
  );
}

function WhyChain({ steps, incident }: { steps: WhyStep[]; incident: Incident }) {
  return (
    <Section title="Why-chain" note="From the symptom to the cause">
      <ol class="incident-numbered">
        {steps.map(({ question, answer, evidence }, i) => (
          <li key={i}>
            <strong>{question}</strong> {answer}
            {evidence && (
              <div class="links">
                {!answer.includes(evidence.statement) && <p class="muted">{evidence.statement}</p>}
                <EvidenceLinks evidence={evidence} incident={incident} />
              </div>
            )}
          </li>
        ))}
      </ol>
    </Section>
  );
}

/** Lower confidences would be displayed as 0 %. */
const minConfidence = 0.005;

function RankedCauses({ incident }: { incident: Incident }) {
  const causes = incident.causes.filter((c, i) => i === 0 || c.confidence >= minConfidence);
  const rest = 1 - causes.reduce((sum, c) => sum + c.confidence, 0);
  return (
    <Section title="Ranked causes">
      <ol class="incident-stack">
        {causes.map((c, i) => (
          <li key={c.serviceId}>
            <div class="cause-head">
              <strong>
                {causeLabel(c)}
                {c.tied && " (tied)"}
              </strong>
              <Confidence value={c.confidence} />
            </div>
            {i > 0 && c.evidence.length > 0 && (
              <details>
                <summary>Evidence</summary>
                <EvidenceList evidence={c.evidence} incident={incident} />
              </details>
            )}
          </li>
        ))}
        {rest >= minConfidence && (
          <li class="cause-head">
            <span class="muted">Other or unknown cause</span>
            <Confidence value={rest} />
          </li>
        )}
      </ol>
    </Section>
  );
}

function Rejected({ causes }: { causes: RejectedCause[] }) {
  return (
    <Section title="Rejected alternatives">
      {causes.length === 0 && <p class="muted">No alternatives were rejected.</p>}
      <ul class="incident-stack">
        {causes.map((c, i) => (
          <li key={i}>
            <strong>{c.kind === CauseKind.UNKNOWN ? serviceLabel(c.serviceId) : causeLabel(c)}:</strong> {c.reason}
          </li>
        ))}
      </ul>
    </Section>
  );
}
