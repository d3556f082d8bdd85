import { RelativeTime } from "../../components/page";
import { Status, StatusIcon } from "../../components/status";
import type { RecoverySignal } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type GuardResult, type Remediation, RemediationState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { recoveryLabels } from "../../model/plan";
import { formatValue, seriesNameOf } from "../../model/series";
import { durationMillis, millis } from "../../model/time";

/** The verification of a plan, with the latest value of each signal. */
export function Verification({ plan: { verification: v, state } }: { plan: Remediation }) {
  if (!v) return null;
  const timeout = durationMillis(v.timeout);

  return (
    <div>
      <p>{v.description}</p>
      {state === RemediationState.VERIFYING && (
        <p class="muted">
          Times out <RelativeTime ms={millis(v.startTime) + timeout} />.
        </p>
      )}
      <ul class="plan-list">
        {v.signals.map((s, i) => (
          <Signal key={i} signal={s} />
        ))}
      </ul>
    </div>
  );
}

function Signal({ signal: { title, unit, baseline, during, current, recovery } }: { signal: RecoverySignal }) {
  const [tone, label] = recoveryLabels[recovery];
  const name = seriesNameOf(title, unit, [baseline, during, current ?? 0]);
  const format = (value: number) => formatValue(name, value, unit);

  return (
    <li>
      <Status tone={tone}>{label}</Status> <strong>{title}</strong>
      <p>
        Baseline {format(baseline)}, incident {format(during)}
        {current !== undefined && `, latest ${format(current)}`}
      </p>
    </li>
  );
}

/** Lists the guards that fail, and collapses the others. */
export function Guards({ plan: { guards, overriddenGuards } }: { plan: Remediation }) {
  if (guards.length === 0) return null;
  const passed = guards.filter((g) => g.passed);

  return (
    <div>
      <h3>Guards</h3>
      <GuardList guards={guards.filter((g) => !g.passed)} overridden={overriddenGuards} />
      <details>
        <summary>
          {passed.length} of {guards.length} passed
        </summary>
        <GuardList guards={passed} />
      </details>
    </div>
  );
}

/** Lists guards with their results. */
export function GuardList({ guards, overridden = [] }: { guards: GuardResult[]; overridden?: string[] }) {
  return (
    <ul class="plan-list">
      {guards.map((g, i) => (
        <li key={i}>
          <StatusIcon tone={g.passed ? "good" : "bad"} />{" "}
          <strong>
            {g.name.replaceAll("_", " ")}
            {!g.passed && (overridden.includes(g.name) ? " overridden" : " failed")}
          </strong>
          {g.detail && `: ${g.detail}`}
        </li>
      ))}
    </ul>
  );
}
