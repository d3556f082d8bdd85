import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Document } from "../gen/triflow/sampling/v1/document_pb";
import type { Policy, PolicySet } from "../gen/triflow/sampling/v1/sampling_pb";
import { formatCount, formatShare } from "../model/number";
import { choiceWords, type Kind, kindsOf, shareWords } from "../model/policy";
import { millis } from "../model/time";
import { Ago, Section } from "../parts/page";
import { Empty } from "../parts/states";
import { Confidence } from "../parts/status";
import { Table } from "../parts/table";

const fewKinds = 8;

/** The active sampling policies and their adaptive rates. */
export function PoliciesInForce({
  set,
  version,
  onEdit,
}: {
  set: PolicySet;
  /** The current document version; undefined while loading. */
  version: Document | undefined;
  onEdit: (() => void) | undefined;
}) {
  return (
    <>
      <Section
        title="Active policies"
        flush
        note={
          <>
            Epoch {formatCount(set.epoch)}, updated <Ago ms={millis(set.updateTime)} />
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
      <Kinds of={kindsOf(set)} />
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
        { title: "Matches", cell: (p) => <span class="name">{choiceWords(p)}</span> },
        { title: "Keeps", width: "220px", cell: (p) => <Keeps of={p} set={set} /> },
        {
          title: "Expires",
          width: "110px",
          wide: true,
          cell: (p) => (p.expireTime ? <Ago ms={millis(p.expireTime)} /> : <span class="dim">never</span>),
        },
      ]}
    />
  );
}

function Keeps({ of: p, set }: { of: Policy; set: PolicySet }) {
  const shares = kindsOf(set).filter((k) => k.policy === p.name);
  const [least, most] = [shares[0], shares.at(-1)].map((k) => k && formatShare(k.share));
  let second: ComponentChildren;
  if (p.share.case === "drop" && p.share.value) second = "overrides other policies";
  if (p.share.case === "budget") {
    const now = least && `, currently ${least === most ? least : `${least} – ${most}`}`;
    second = `${p.share.value}${now ?? ""}`;
  }
  return (
    <>
      {shareWords(p, set.budgets)}
      {second && <span class="second">{second}</span>}
    </>
  );
}

/** The current sampling rate for each budget key. */
function Kinds({ of: kinds }: { of: Kind[] }) {
  const [all, setAll] = useState(false);
  if (kinds.length === 0) return null;
  return (
    <Section title="Adaptive sampling rates" flush note="By key, lowest first">
      <Table
        label="Adaptive sampling rates"
        rows={all ? kinds : kinds.slice(0, fewKinds)}
        id={(k) => `${k.policy} ${k.key.join("\u001f")}`}
        columns={[
          { title: "Key", cell: (k) => <span class="name">{k.key.join(" · ") || "all matching traces"}</span> },
          { title: "Policy", width: "20%", cell: (k) => <code class="row-name">{k.policy}</code> },
          { title: "Sampling rate", width: "220px", cell: (k) => <Confidence value={k.share} /> },
        ]}
      />
      {!all && kinds.length > fewKinds && (
        <div class="more">
          <button type="button" class="button" onClick={() => setAll(true)}>
            Show all {kinds.length}
          </button>
        </div>
      )}
    </Section>
  );
}
