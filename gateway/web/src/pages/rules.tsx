import { create } from "@bufbuild/protobuf";
import { Fragment } from "preact";
import { useEffect, useState } from "preact/hooks";
import { diagnosis } from "../api";
import { useReadOnly } from "../components/auth";
import { EntityPicker } from "../components/entity-picker";
import { FormDialog } from "../components/form-dialog";
import { RelativeTime, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { StatusIcon } from "../components/status";
import { Table } from "../components/table";
import { useDraft } from "../draft";
import { type GetRulesResponse, type Incident, type Rule, RuleSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../live";
import { pluralize } from "../model/labels";
import { parseServiceId } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { incidentHref } from "./incident/links";

const patterns = [
  ["environment", "Environment"],
  ["namespace", "Namespace"],
  ["service", "Service"],
  ["route", "Route"],
  ["log", "New error log"],
] as const;

const importances = {
  "": "Not set",
  critical: "Critical: every page is critical",
  high: "High: the impact decides",
  medium: "Medium: at most a warning",
  low: "Low: never pages",
};

/** The pause in typing after which the preview is updated. */
const previewDelayMillis = 300;

/** Returns a rule that matches the operation that determines the severity of an incident. */
function ruleFor(incident: Incident | undefined): Rule {
  const harmed = incident?.harmedOperations[0] ?? incident?.impact;
  const { name, namespace, environment } = parseServiceId(harmed?.serviceId || (incident?.serviceIds[0] ?? ""));

  return create(RuleSchema, { environment, namespace, service: name, route: harmed?.operation ?? "" });
}

function matchLabel(rule: Rule): string {
  const parts = patterns.filter(([name]) => rule[name]).map(([name]) => `${name} ${rule[name]}`);
  return parts.join(", ") || "everything";
}

function effectLabel({ importance, team }: Rule): string {
  return [importance && `${importance} importance`, team && `team ${team}`].filter(Boolean).join(", ");
}

function AddRuleButton() {
  const [open, setOpen] = useState(false);
  if (useReadOnly()) return null;

  return (
    <>
      <button type="button" class="button" onClick={() => setOpen(true)}>
        Add rule
      </button>
      {open && <AddRuleDialog onClose={() => setOpen(false)} />}
    </>
  );
}

/** Adds a rule before all others. With an incident, the rule initially matches it. */
export function AddRuleDialog({ incident, onClose }: { incident?: Incident; onClose: () => void }) {
  const [rule, setRule] = useState(() => ruleFor(incident));
  const current = useQuery("rules", (signal) => diagnosis.getRules({}, { signal }));
  const proposed = [rule, ...(current.data?.rules ?? [])];

  const submit = async () => {
    try {
      const { rules, etag } = current.data ?? (await diagnosis.getRules({}));
      await save([rule, ...rules], etag);
    } catch (error) {
      current.reload(); // after a conflict, the preview and the next attempt use the new list
      throw error;
    }
  };

  return (
    <FormDialog title="Set importance or team" label="Save rule" onSubmit={submit} onClose={onClose}>
      <p>
        The rule precedes the <a href="/settings">existing rules</a>. In a pattern, * matches any text.
      </p>
      <RuleFields initial={rule} onChange={setRule} />
      <QueryView query={current} rows={1}>
        {() =>
          effectLabel(rule) ? (
            <Preview rules={proposed} />
          ) : (
            <p class="muted">Set an importance or a team to see the past pages that would have changed.</p>
          )
        }
      </QueryView>
    </FormDialog>
  );
}

function RuleFields({ initial, onChange }: { initial: Rule; onChange: (rule: Rule) => void }) {
  const [rule, setRule] = useDraft("rule", initial);
  useEffect(() => onChange(rule), [rule, onChange]);

  const edit = (name: keyof Rule, text: string) => setRule({ ...rule, [name]: text.trim() });

  const input = (name: "environment" | "namespace" | "route" | "log" | "team", label: string, placeholder: string) => (
    <label class="field">
      {label}
      <input
        autocomplete="off"
        placeholder={placeholder}
        defaultValue={rule[name]}
        onInput={(e) => edit(name, e.currentTarget.value)}
      />
    </label>
  );

  // A rule has patterns for the parts of an ID, so a selected entity fills in all three.
  const [selections, setSelections] = useState(0);

  const select = (id: string) => {
    const { name, namespace, environment } = parseServiceId(id);
    if (!namespace && !environment) return edit("service", name);

    setRule({ ...rule, service: name, namespace, environment });
    setSelections(selections + 1);
  };

  return (
    <div class="rule-fields">
      <EntityPicker
        defaultValue={rule.service}
        placeholder="All"
        onInput={(text) => edit("service", text)}
        onChange={select}
      />
      <Fragment key={`location ${selections}`}>
        {input("namespace", "Namespace", "All")}
        {input("environment", "Environment", "All")}
      </Fragment>
      {input("route", "Route", "All")}
      {input("log", "New error log", "Not set")}
      <label class="field">
        Importance
        <select
          required={!rule.team}
          value={rule.importance}
          onChange={(e) => edit("importance", e.currentTarget.value)}
        >
          {Object.entries(importances).map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      </label>
      {input("team", "Team", "Not set")}
    </div>
  );
}

async function save(rules: Rule[], etag: string): Promise<void> {
  await diagnosis.updateRules({ rules, etag });
  notifyChange(ChangeKind.INCIDENT, "");
}

/** Lists the past incidents that a list of rules would have changed. */
function Preview({ rules }: { rules: Rule[] }) {
  const key = JSON.stringify(rules);
  const [settled, setSettled] = useState(key);

  useEffect(() => {
    const timer = setTimeout(() => setSettled(key), previewDelayMillis);
    return () => clearTimeout(timer);
  }, [key]);

  const preview = useQuery(settled, (signal) => diagnosis.previewRules({ rules }, { signal }));

  return (
    <QueryView query={preview} rows={2}>
      {({ effects, comparedIncidents, warnings }) => (
        <>
          <strong role="status">
            This would have changed {effects.length} of {pluralize(comparedIncidents, "past incident")}.
          </strong>
          {effects.length > 0 && (
            <ul class="rule-effects">
              {effects.map((e) => (
                <li key={e.incidentId}>
                  <a href={incidentHref(e.incidentId)}>{e.title}</a>{" "}
                  <span class="muted">
                    <RelativeTime ms={millis(e.startTime)} />
                  </span>
                  <div>{e.description}</div>
                </li>
              ))}
            </ul>
          )}
          <Warnings warnings={warnings} />
        </>
      )}
    </QueryView>
  );
}

function Warnings({ warnings }: { warnings: string[] }) {
  return (
    <>
      {warnings.map((text) => (
        <p key={text}>
          <StatusIcon tone="warn" /> {text}
        </p>
      ))}
    </>
  );
}

function RemoveRuleButton({ list, index }: { list: GetRulesResponse; index: number }) {
  // The dialog keeps the list that the user saw, so that a concurrent edit causes a conflict.
  const [seen, setSeen] = useState<GetRulesResponse>();
  if (useReadOnly()) return null;

  const remaining = seen?.rules.filter((_, i) => i !== index) ?? [];

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setSeen(list)}>
        Remove
      </button>
      {seen && (
        <FormDialog
          title={`Remove rule ${index + 1}?`}
          label="Remove"
          onSubmit={() => save(remaining, seen.etag)}
          onClose={() => setSeen(undefined)}
        >
          <Preview rules={remaining} />
        </FormDialog>
      )}
    </>
  );
}

/** Lists the rules in order. */
export function Rules() {
  const result = useQuery("rules", (signal) => diagnosis.getRules({}, { signal }), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 30_000,
  });

  return (
    <Section title="Importance and teams" flush note="The first match applies" actions={<AddRuleButton />}>
      <div class="rules-notice">
        <Warnings warnings={result.data?.warnings ?? []} />
      </div>
      <QueryView query={result} rows={2}>
        {(list) =>
          list.rules.length === 0 ? (
            <Empty title="No rules">Add a rule to stop pages for a route or an environment, or to assign a team.</Empty>
          ) : (
            <Table
              label="Rules"
              rows={list.rules.map((rule, index) => ({ rule, index }))}
              id={({ index }) => String(index)}
              columns={[
                {
                  title: "Rule",
                  cell: ({ rule, index }) => <span class="name">{`${index + 1}. ${matchLabel(rule)}`}</span>,
                },
                { title: "Sets", cell: ({ rule }) => <strong class="name">{effectLabel(rule)}</strong> },
                {
                  title: "Action",
                  width: "100px",
                  cell: ({ index }) => <RemoveRuleButton list={list} index={index} />,
                },
              ]}
            />
          )
        }
      </QueryView>
    </Section>
  );
}
