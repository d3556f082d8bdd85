import { useState } from "preact/hooks";
import { isNotFound, type Problem, problem } from "../api";
import type { GetTrialResponse, PolicySet, TrialCount, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";
import { useLoad } from "../load";
import { formatCount, formatShare } from "../model/number";
import { policyText } from "../model/policy";
import { verdictWords } from "../model/sampling";
import { millis } from "../model/time";
import { changeOf, otherwiseFirst } from "../model/trial";
import { Ago, Figure, Section } from "../parts/page";
import { Sign } from "../parts/sign";
import { Empty, Fault, Show } from "../parts/states";
import { Status } from "../parts/status";
import { Table } from "../parts/table";
import { go } from "../router";
import { documents, sampling } from "../sampling";
import { PolicyTable } from "./policies";

/** Compares shadow policies with the active policies on live traffic. */
export function Trial({
  inForce,
  onEdit,
  onChange,
}: {
  inForce: PolicySet;
  onEdit: (from: PolicySet) => void;
  onChange: () => void;
}) {
  const loaded = useLoad(`shadow ${inForce.trial?.etag}`, (signal) => sampling.getTrial({}, { signal }), {
    every: 5000,
  });
  const none = loaded.error ? isNotFound(loaded.error) : loaded.data && !loaded.data.policySet;
  if (none) {
    return (
      <Empty title="No shadow policies">
        Shadow policies are evaluated on live traffic without affecting sampling decisions.
        <button type="button" class="button" onClick={() => onEdit(inForce)}>
          Create shadow policies
        </button>
      </Empty>
    );
  }
  return (
    <Show of={loaded}>
      {(trial) =>
        trial.policySet && (
          <>
            <Outcome of={trial} set={trial.policySet} inForce={inForce} onEdit={onEdit} onChange={onChange} />
            <Section title="Shadow policies" flush>
              <PolicyTable set={trial.policySet} />
            </Section>
          </>
        )
      }
    </Show>
  );
}

function Outcome({
  of: trial,
  set,
  inForce,
  onEdit,
  onChange,
}: {
  of: GetTrialResponse;
  set: PolicySet;
  inForce: PolicySet;
  onEdit: (from: PolicySet) => void;
  onChange: () => void;
}) {
  const [asks, setAsks] = useState<{ etag: string }>();
  const [fault, setFault] = useState<Problem>();
  const change = changeOf(trial.counts);
  const end = async () => {
    await sampling.updateTrial({});
    onChange();
  };
  const bind = async (author: string) => {
    const { etag = "" } = asks ?? {};
    await documents.updateDocument({
      name: "policies",
      etag,
      content: policyText(set),
      author,
      comment: "Promoted from shadow mode",
    });
    await end();
    go("/sampling");
  };
  return (
    <>
      <div class="trial-head">
        <p>
          Started <Ago ms={millis(trial.startTime)} />, {formatCount(change.traces)} traces evaluated
          {millis(inForce.updateTime) > millis(trial.startTime) && "; the active policies have changed since then"}
        </p>
        <button type="button" class="button" onClick={() => end().catch((thrown) => setFault(problem(thrown)))}>
          Stop evaluation
        </button>
        <button type="button" class="button" onClick={() => onEdit(set)}>
          Edit
        </button>
        <button type="button" class="button is-primary" onClick={() => setAsks({ etag: inForce.etag })}>
          Promote to active
        </button>
      </div>
      {fault && <Fault problem={fault} />}
      <dl class="figures">
        <Figure label="Kept by active" note="of all spans">
          {formatShare(change.kept)}
        </Figure>
        <Figure label="Kept by shadow" note="of all spans">
          {formatShare(change.trialKept)}
        </Figure>
        <Figure label="Active only" note="traces the shadow policies would drop">
          {formatCount(change.lost)}
        </Figure>
        <Figure label="Shadow only" note="traces the active policies drop">
          {formatCount(change.won)}
        </Figure>
      </dl>
      <Section title="Decisions" flush note="Differences first">
        {trial.counts.length === 0 ? (
          <Empty title="No traces evaluated yet">
            Results appear after a few seconds.
          </Empty>
        ) : (
          <CountTable rows={otherwiseFirst(trial.counts)} />
        )}
      </Section>
      {asks && (
        <Sign
          title="Promote the shadow policies?"
          label="Apply"
          run={bind}
          onClose={() => setAsks(undefined)}
        >
          <p>This replaces all active policies and stops the evaluation. The previous version remains in the history.</p>
        </Sign>
      )}
    </>
  );
}

function CountTable({ rows }: { rows: TrialCount[] }) {
  return (
    <Table
      label="Decisions"
      rows={rows}
      id={(c) => JSON.stringify([c.verdict, c.policy, c.trialVerdict, c.trialPolicy])}
      columns={[
        { title: "Active", cell: (c) => <Said verdict={c.verdict} policy={c.policy} /> },
        { title: "Shadow", cell: (c) => <Said verdict={c.trialVerdict} policy={c.trialPolicy} /> },
        { title: "Traces", right: true, width: "110px", cell: (c) => formatCount(c.traces) },
        { title: "Spans", right: true, width: "110px", wide: true, cell: (c) => formatCount(c.spans) },
        {
          title: "Example",
          width: "120px",
          cell: (c) =>
            c.exampleTraceId && (
              <a href={`/sampling?trace=${c.exampleTraceId}`} title={c.exampleTraceId}>
                <code>{c.exampleTraceId.slice(0, 8)}</code>
              </a>
            ),
        },
      ]}
    />
  );
}

function Said({ verdict, policy }: { verdict: Verdict; policy: string }) {
  const [tone, word] = verdictWords[verdict];
  return (
    <>
      <Status tone={tone}>{word}</Status>
      <span class="second name">{policy ? `by ${policy}` : "no policy matched"}</span>
    </>
  );
}
