import { useState } from "preact/hooks";
import { type ApiError, isNotFound, toApiError } from "../api";
import { useReadOnly } from "../components/auth";
import { ConfirmDialog } from "../components/confirm-dialog";
import { formText } from "../components/form-dialog";
import { RelativeTime, Section, Stat } from "../components/page";
import { Empty, ErrorAlert, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { TextField } from "../components/text-field";
import type { Document } from "../gen/triflow/sampling/v1/document_pb";
import type { GetShadowResponse, PolicySet, ShadowCount, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";
import { formatCount, formatPercent } from "../model/number";
import { verdictLabels } from "../model/sampling";
import { changedFirst, summarizeShadow } from "../model/shadow";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { navigate } from "../router";
import { documents, sampling } from "../sampling";
import { useDropAllGuard } from "./drop-all";
import { PolicyTable } from "./policies";

/** Compares shadow policies with the active policies on live traffic. */
export function ShadowPolicies({
  activeSet,
  onEdit,
  onChange,
}: {
  activeSet: PolicySet;
  onEdit: (document: "policies" | "shadow") => void;
  onChange: () => void;
}) {
  const result = useQuery(`shadow ${activeSet.shadow?.etag}`, (signal) => sampling.getShadow({}, { signal }), {
    intervalMillis: 5000,
  });

  const readOnly = useReadOnly();
  const none = result.error ? isNotFound(result.error) : result.data && !result.data.policySet;
  if (none) {
    return (
      <Empty title="No shadow policies">
        Shadow policies are evaluated on live traffic without affecting sampling decisions.
        {!readOnly && (
          <button type="button" class="button" onClick={() => onEdit("policies")}>
            Create shadow policies
          </button>
        )}
      </Empty>
    );
  }

  return (
    <QueryView query={result}>
      {(shadow) =>
        shadow.policySet && (
          <>
            <ShadowResults shadow={shadow} activeSet={activeSet} onEdit={onEdit} onChange={onChange} />
            <Section title="Shadow policies" flush>
              <PolicyTable set={shadow.policySet} />
            </Section>
          </>
        )
      }
    </QueryView>
  );
}

function ShadowResults({
  shadow,
  activeSet,
  onEdit,
  onChange,
}: {
  shadow: GetShadowResponse;
  activeSet: PolicySet;
  onEdit: (document: "policies" | "shadow") => void;
  onChange: () => void;
}) {
  // The dialog keeps the versions that the user saw.
  const [promotion, setPromotion] = useState<{ shadow: Document; etag: string }>();
  const [error, setError] = useState<ApiError>();
  const readOnly = useReadOnly();
  const summary = summarizeShadow(shadow.counts);

  const end = async () => {
    await sampling.updateShadow({});
    onChange();
  };

  const beginPromotion = async () => {
    const { document } = await documents.getDocument({ name: "shadow" });
    setPromotion({ shadow: document!, etag: activeSet.etag });
  };

  const showError = (caught: unknown) => setError(toApiError(caught));

  return (
    <>
      <div class="shadow-head">
        <p>
          Started <RelativeTime ms={millis(shadow.startTime)} />, {formatCount(summary.traces)} traces evaluated
          {millis(activeSet.updateTime) > millis(shadow.startTime) && "; the active policies have changed since then"}
        </p>
        {!readOnly && (
          <>
            <button type="button" class="button" onClick={() => end().catch(showError)}>
              Stop evaluation
            </button>
            <button type="button" class="button" onClick={() => onEdit("shadow")}>
              Edit
            </button>
            <button type="button" class="button is-primary" onClick={() => beginPromotion().catch(showError)}>
              Promote to active
            </button>
          </>
        )}
      </div>
      {error && <ErrorAlert error={error} />}
      <dl class="stats">
        <Stat label="Kept by active" note="of all spans">
          {formatPercent(summary.activeRatio)}
        </Stat>
        <Stat label="Kept by shadow" note="of all spans">
          {formatPercent(summary.shadowRatio)}
        </Stat>
        <Stat label="Active only" note="traces the shadow policies would drop">
          {formatCount(summary.activeOnly)}
        </Stat>
        <Stat label="Shadow only" note="traces the active policies drop">
          {formatCount(summary.shadowOnly)}
        </Stat>
      </dl>
      <Section title="Decisions" flush note="Differences first">
        {shadow.counts.length === 0 ? (
          <Empty title="No traces evaluated yet">Results appear after a few seconds.</Empty>
        ) : (
          <CountTable rows={changedFirst(shadow.counts)} />
        )}
      </Section>
      {promotion && <PromoteDialog {...promotion} onPromoted={end} onClose={() => setPromotion(undefined)} />}
    </>
  );
}

/** Activates the text of the shadow policies, with the comment that they were saved with. */
function PromoteDialog({
  shadow,
  etag,
  onPromoted,
  onClose,
}: {
  shadow: Document;
  etag: string;
  onPromoted: () => Promise<void>;
  onClose: () => void;
}) {
  const dropAll = useDropAllGuard();

  const promote = (author: string, form: FormData) =>
    dropAll.guard(form, async (allowDropAll) => {
      const comment = formText(form, "comment");

      await documents.updateDocument({ name: "policies", etag, content: shadow.source, author, comment, allowDropAll });
      await onPromoted();
      navigate("/sampling");
    });

  return (
    <ConfirmDialog title="Promote the shadow policies?" label="Apply" onConfirm={promote} onClose={onClose}>
      <p>This replaces all active policies and stops the evaluation. The previous version remains in the history.</p>
      <TextField
        label="Comment"
        name="comment"
        defaultValue={shadow.comment || "Promoted from shadow mode"}
        maxBytes={256}
      />
      {dropAll.checkbox}
    </ConfirmDialog>
  );
}

function CountTable({ rows }: { rows: ShadowCount[] }) {
  return (
    <Table
      label="Decisions"
      rows={rows}
      id={(c) => JSON.stringify([c.verdict, c.policy, c.shadowVerdict, c.shadowPolicy])}
      columns={[
        { title: "Active", cell: (c) => <DecisionCell verdict={c.verdict} policy={c.policy} /> },
        { title: "Shadow", cell: (c) => <DecisionCell verdict={c.shadowVerdict} policy={c.shadowPolicy} /> },
        { title: "Traces", alignRight: true, width: "110px", cell: (c) => formatCount(c.traces) },
        { title: "Spans", alignRight: true, width: "110px", hideSmall: true, cell: (c) => formatCount(c.spans) },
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

function DecisionCell({ verdict, policy }: { verdict: Verdict; policy: string }) {
  const [tone, label] = verdictLabels[verdict];

  return (
    <>
      <Status tone={tone}>{label}</Status>
      <span class="secondary name">{policy ? `by ${policy}` : "no policy matched"}</span>
    </>
  );
}
