import { create } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { useReadOnly } from "../components/auth";
import { Page, Tabs } from "../components/page";
import { QueryView } from "../components/states";
import { type PolicySet, PolicySetSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { policyYaml } from "../model/policy";
import { useQuery } from "../query";
import { href, navigate, useRoute } from "../router";
import { documents, sampling } from "../sampling";
import { Agents } from "./agents";
import { DecisionLookup } from "./decision-lookup";
import { ActivePolicies } from "./policies";
import { PolicyEditor } from "./policy-editor";
import { Versions } from "./policy-versions";
import { ShadowPolicies } from "./shadow";
import "./sampling.css";

const tabs = ["policies", "shadow", "agents"].map((id) => ({
  id,
  label: `${id[0]!.toUpperCase()}${id.slice(1)}`,
  href: href("/sampling", { view: id === "policies" ? "" : id }),
}));

/** Unsaved policy text and the etag of the version it is based on. */
export interface Draft {
  text: string;
  etag: string;
}

/** Sampling decisions, active and shadow policies, and agents. */
export function SamplingPage() {
  const requested = useRoute().query.get("view");
  const view = tabs.find((t) => t.id === requested)?.id ?? "policies";
  const [draft, setDraft] = useState<Draft>();

  return (
    <Page title="Sampling" actions={<Tabs label="View" current={view} items={tabs} />}>
      {view === "agents" ? <Agents /> : <Policies view={view} draft={draft} onDraft={setDraft} />}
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
  const result = useQuery(
    "policies",
    async (signal) => (await sampling.getPolicySet({}, { signal })).policySet ?? create(PolicySetSchema),
    { intervalMillis: 10_000 },
  );

  const readOnly = useReadOnly();
  const { etag } = result.data ?? {};

  const versions = useQuery(view === "policies" && etag ? `versions ${etag}` : "", (signal) =>
    documents.listDocumentVersions({ name: "policies" }, { signal }),
  );

  const edit = (from: PolicySet, activeSet: PolicySet) => {
    onDraft({ text: policyYaml(from), etag: activeSet.etag });
    if (view === "shadow") navigate("/sampling");
  };

  return (
    <>
      {view === "policies" && <DecisionLookup />}
      <QueryView query={result}>
        {(set) =>
          view === "shadow" ? (
            <ShadowPolicies activeSet={set} onEdit={(shadow) => edit(shadow, set)} onChange={result.reload} />
          ) : (
            <>
              {draft && <PolicyEditor activeSet={set} draft={draft} onDraft={onDraft} onChange={result.reload} />}
              <ActivePolicies
                set={set}
                version={versions.data?.versions[0]}
                onEdit={draft || readOnly ? undefined : () => edit(set, set)}
              />
              <QueryView query={versions} rows={3}>
                {(data) => <Versions versions={data.versions} onChange={result.reload} />}
              </QueryView>
            </>
          )
        }
      </QueryView>
    </>
  );
}
