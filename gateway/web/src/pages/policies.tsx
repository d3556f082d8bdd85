import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { RelativeTime, Section } from "../components/page";
import { Empty } from "../components/states";
import { Confidence, Status, StatusIcon } from "../components/status";
import { Table } from "../components/table";
import type { Document } from "../gen/triflow/sampling/v1/document_pb";
import type { Policy, PolicySet } from "../gen/triflow/sampling/v1/sampling_pb";
import { formatCount, formatPercent } from "../model/number";
import { type AdaptiveRate, adaptiveRates, describePolicy, describeRate, isExpired } from "../model/policy";
import { millis } from "../model/time";
import { useNow } from "../now";

const collapsedRows = 8;

/** The active sampling policies and their adaptive rates. */
export function ActivePolicies({
  set,
  version,
  onEdit,
}: {
  set: PolicySet;
  /** The current document version; undefined while loading. */
  version: Document | undefined;
  onEdit: (() => void) | undefined;
}) {
  const now = useNow();
  const keeping = set.policies.filter((p) => !(p.share.case === "drop" && p.share.value));

  return (
    <>
      {keeping.length > 0 && keeping.every((p) => isExpired(p, now)) && (
        <div class="error-alert" role="alert">
          <StatusIcon tone="bad" />
          <p class="error-text">
            <strong>All traces are dropped, because every policy that keeps traces has expired.</strong>
          </p>
        </div>
      )}
      {set.errors.length > 0 && (
        <div class="error-alert" role="alert">
          <StatusIcon tone="bad" />
          <div class="error-text">
            <p>
              <strong>Invalid policies.</strong> A policy with CEL keeps all traces, or drops none, until you edit it.
            </p>
            {set.errors.map((error) => (
              <p key={error}>{error}</p>
            ))}
          </div>
        </div>
      )}
      <Section
        title="Active policies"
        flush
        note={
          <>
            Epoch {formatCount(set.epoch)}, updated <RelativeTime ms={millis(set.updateTime)} />
            {version?.author && ` by ${version.author}`}. If several policies match, the highest sampling rate applies.
          </>
        }
        actions={
          onEdit && (
            <button type="button" class="button" onClick={onEdit}>
              Edit policies
            </button>
          )
        }
      >
        <PolicyTable set={set} />
      </Section>
      <AdaptiveRates rates={adaptiveRates(set)} />
    </>
  );
}

export function PolicyTable({ set }: { set: PolicySet }) {
  if (set.policies.length === 0) return <Empty title="No policies">All traces are dropped.</Empty>;

  return (
    <Table
      label="Policies"
      rows={set.policies}
      id={(p) => p.name}
      columns={[
        { title: "Policy", width: "20%", cell: (p) => <code class="row-name">{p.name}</code> },
        { title: "Matches", cell: (p) => <span class="name">{describePolicy(p)}</span> },
        { title: "Keeps", width: "220px", cell: (p) => <PolicyRate policy={p} set={set} /> },
        {
          title: "Expires",
          width: "110px",
          hideSmall: true,
          cell: (p) => (p.expireTime ? <RelativeTime ms={millis(p.expireTime)} /> : <span class="muted">never</span>),
        },
      ]}
    />
  );
}

function PolicyRate({ policy: p, set }: { policy: Policy; set: PolicySet }) {
  const nowMillis = useNow();
  if (isExpired(p, nowMillis)) {
    return (
      <>
        <Status tone="warn">Expired</Status>
        <span class="secondary">matches no trace</span>
      </>
    );
  }

  const rates = adaptiveRates(set).filter((k) => k.policy === p.name);
  const [min, max] = [rates[0], rates.at(-1)].map((k) => k && formatPercent(k.probability));
  let detail: ComponentChildren;
  if (p.share.case === "drop" && p.share.value) detail = "overrides other policies";
  if (p.share.case === "budget") {
    const now = min && `, currently ${min === max ? min : `${min} – ${max}`}`;
    detail = `${p.share.value}${now ?? ""}`;
  }

  return (
    <>
      {describeRate(p, set.budgets)}
      {detail && <span class="secondary">{detail}</span>}
    </>
  );
}

/** The current sampling rate for each budget key. */
function AdaptiveRates({ rates }: { rates: AdaptiveRate[] }) {
  const [all, setAll] = useState(false);
  if (rates.length === 0) return null;

  return (
    <Section title="Adaptive sampling rates" flush note="By key, lowest first">
      <Table
        label="Adaptive sampling rates"
        rows={all ? rates : rates.slice(0, collapsedRows)}
        id={(k) => `${k.policy} ${k.key.join("\u001f")}`}
        columns={[
          { title: "Key", cell: (k) => <span class="name">{k.key.join(" · ") || "all matching traces"}</span> },
          { title: "Policy", width: "20%", cell: (k) => <code class="row-name">{k.policy}</code> },
          { title: "Sampling rate", width: "220px", cell: (k) => <Confidence value={k.probability} /> },
        ]}
      />
      {!all && rates.length > collapsedRows && (
        <div class="more">
          <button type="button" class="button" onClick={() => setAll(true)}>
            Show all {rates.length}
          </button>
        </div>
      )}
    </Section>
  );
}
