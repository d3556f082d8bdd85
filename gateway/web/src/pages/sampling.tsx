import { create } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { type PolicySet, PolicySetSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { useLoad } from "../load";
import { policyText } from "../model/policy";
import { Page, Tabs } from "../parts/page";
import { Show } from "../parts/states";
import { go, href, useAddress } from "../router";
import { documents, sampling } from "../sampling";
import { Agents } from "./agents";
import { Editor } from "./editor";
import { PoliciesInForce } from "./policies";
import { Trial } from "./trial";
import { Versions } from "./versions";
import { Voters } from "./voters";
import { Why } from "./why";
import "./sampling.css";

const tabs = ["policies", "shadow", "cluster", "agents"].map((id) => ({
  id,
  label: `${id[0]!.toUpperCase()}${id.slice(1)}`,
  href: href("/sampling", { view: id === "policies" ? "" : id }),
}));

/** Unsaved policy text and the etag of the version it is based on. */
export interface Draft {
  text: string;
  etag: string;
}

/** Sampling decisions, active and shadow policies, cluster status and agents. */
export function SamplingPage() {
  const asked = useAddress().query.get("view");
  const view = tabs.find((t) => t.id === asked)?.id ?? "policies";
  const [draft, setDraft] = useState<Draft>();
  return (
    <Page title="Sampling" actions={<Tabs label="View" current={view} items={tabs} />}>
      {view === "cluster" ? (
        <Voters />
      ) : view === "agents" ? (
        <Agents />
      ) : (
        <Policies view={view} draft={draft} onDraft={setDraft} />
      )}
    </Page>
  );
}

function Policies({
  view,
  draft,
  onDraft,
}: {
  view: string;
  draft: Draft | undefined;
  onDraft: (draft: Draft | undefined) => void;
}) {
  const loaded = useLoad(
    "policies",
    async (signal) => (await sampling.getPolicySet({}, { signal })).policySet ?? create(PolicySetSchema),
    { every: 10_000 },
  );
  const { etag } = loaded.data ?? {};
  const versions = useLoad(view === "policies" && etag ? `versions ${etag}` : "", (signal) =>
    documents.listDocumentVersions({ name: "policies" }, { signal }),
  );
  const edit = (from: PolicySet, inForce: PolicySet) => {
    onDraft({ text: policyText(from), etag: inForce.etag });
    if (view === "shadow") go("/sampling");
  };
  return (
    <>
      {view === "policies" && <Why />}
      <Show of={loaded}>
        {(set) =>
          view === "shadow" ? (
            <Trial inForce={set} onEdit={(trial) => edit(trial, set)} onChange={loaded.reload} />
          ) : (
            <>
              {draft && <Editor inForce={set} draft={draft} onDraft={onDraft} onChange={loaded.reload} />}
              <PoliciesInForce
                set={set}
                version={versions.data?.versions[0]}
                onEdit={draft ? undefined : () => edit(set, set)}
              />
              <Show of={versions} rows={3}>
                {(data) => <Versions of={data.versions} onChange={loaded.reload} />}
              </Show>
            </>
          )
        }
      </Show>
    </>
  );
}
