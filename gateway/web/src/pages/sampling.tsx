import { create } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { useReadOnly } from "../components/auth";
import { Page, Tabs } from "../components/page";
import { ErrorAlert, QueryView } from "../components/states";
import { DraftScope, draftScope, useDraft } from "../draft";
import { type PolicySet, PolicySetSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { useQuery } from "../query";
import { href, navigate, useRoute } from "../router";
import { documents, sampling } from "../sampling";
import { Agents } from "./agents";
import { DecisionLookup } from "./decision-lookup";
import { ActivePolicies } from "./policies";
import { type Draft, PolicyEditor } from "./policy-editor";
import { Versions } from "./policy-versions";
import { ShadowPolicies } from "./shadow";
import "./sampling.css";

const tabs = ["policies", "shadow", "agents"].map((id) => ({
  id,
  label: `${id[0]!.toUpperCase()}${id.slice(1)}`,
  href: href("/sampling", { view: id === "policies" ? "" : id }),
}));

/** Sampling decisions, active and shadow policies, and agents. */
export function SamplingPage() {
  const requested = useRoute().query.get("view");
  const view = tabs.find((t) => t.id === requested)?.id ?? "policies";

  return (
    <Page title="Sampling" actions={<Tabs label="View" current={view} items={tabs} />}>
      <DraftScope.Provider value={draftScope("policies")}>
        {view === "agents" ? <Agents /> : <Policies view={view} />}
      </DraftScope.Provider>
    </Page>
  );
}

function Policies({ view }: { view: string }) {
  const [draft, setDraft] = useDraft<Draft | undefined>("text", undefined);
  const [editError, setEditError] = useState<ApiError>();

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

  const edit = async (name: "policies" | "shadow", activeSet: PolicySet) => {
    try {
      const { source, etag } = (await documents.getDocument({ name })).document!;

      setDraft({ text: source, etag: name === "policies" ? etag : activeSet.etag });
      setEditError(undefined);
      if (view === "shadow") navigate("/sampling");
    } catch (caught) {
      setEditError(toApiError(caught));
    }
  };

  // An unsaved draft is continued, and never replaced.
  const editFromShadowView = (name: "policies" | "shadow", activeSet: PolicySet) =>
    draft ? navigate("/sampling") : edit(name, activeSet);

  return (
    <>
      {view === "policies" && <DecisionLookup />}
      {editError && <ErrorAlert error={editError} />}
      <QueryView query={result}>
        {(set) =>
          view === "shadow" ? (
            <ShadowPolicies activeSet={set} onEdit={(name) => editFromShadowView(name, set)} onChange={result.reload} />
          ) : (
            <>
              {draft && (
                <PolicyEditor
                  activeSet={set}
                  draft={draft}
                  onDraft={setDraft}
                  onDiscard={() => edit("policies", set)}
                  onChange={result.reload}
                />
              )}
              <ActivePolicies
                set={set}
                version={versions.data?.versions[0]}
                onEdit={draft || readOnly ? undefined : () => edit("policies", set)}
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
