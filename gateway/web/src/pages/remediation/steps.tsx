import { Diff } from "../../components/diff";
import { Status, StatusIcon } from "../../components/status";
import { type Step, StepState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { formatBlastRadius, stepLabels } from "../../model/plan";

/**
 * The steps of a plan, each with its diff, blast radius, undo and result. A step does not repeat the
 * title of the plan, if that is given.
 */
export function Steps({ steps, title }: { steps: Step[]; title?: string }) {
  return (
    <ol class="steps">
      {steps.map((s, i) => (
        <StepItem key={i} step={s} title={title} />
      ))}
    </ol>
  );
}

function StepItem({ step, title }: { step: Step; title: string | undefined }) {
  const [tone, label] = stepLabels[step.state];
  const { target, blastRadius } = step;
  const parameters = Object.entries(step.parameters).sort();
  const heading = step.dryRun === title ? "" : step.dryRun || step.dryRunError;
  const showState = heading !== "" || step.state > StepState.PENDING;

  return (
    <li>
      {showState && (
        <div class="state-line">
          {heading && <h3>{heading}</h3>}
          <Status tone={tone}>{label}</Status>
        </div>
      )}
      <Diff fields={step.diff} />
      <dl class="parameters">
        <Field
          label="Target"
          text={target && `${target.kind} ${[target.namespace, target.name].filter(Boolean).join("/")}`}
        />
        <Field label="Managed by" text={step.managedBy} />
        <Field label="Parameters" text={parameters.map((p) => p.join("=")).join(", ")} />
        <Field label="Blast radius" text={blastRadius && formatBlastRadius(blastRadius)} />
        <Field label={step.undoable ? "Undo" : "No undo"} text={step.undo} />
        <Field label="Result" text={step.result} />
      </dl>
      {step.warnings.map((text) => (
        <p key={text}>
          <StatusIcon tone="warn" /> {text}
        </p>
      ))}
      {step.error && <p class="tone-bad">{step.error}</p>}
    </li>
  );
}

function Field({ label, text }: { label: string; text: string | undefined }) {
  if (!text) return null;

  return (
    <div>
      <dt>{label}</dt>
      <dd>{text}</dd>
    </div>
  );
}
