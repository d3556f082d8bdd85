import { diagnosis } from "../../api";
import { Page, Section } from "../../components/page";
import { Empty, QueryView } from "../../components/states";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { formatTimestamp, millis, timestamp } from "../../model/time";
import { useQuery } from "../../query";
import { setQuery, useRoute, withQuery } from "../../router";
import { Reasoning } from "./reasoning";
import { ServiceInput } from "./service-input";
import { Summary, Warnings } from "./summary";

const optionalTimestamp = (ms: number) => (Number.isNaN(ms) ? undefined : timestamp(ms));
const localTime = (ms: number) => (Number.isNaN(ms) ? "" : formatTimestamp(ms).slice(0, 19));
const isoTime = (local: string) => local && new Date(local).toISOString();

/** On-demand diagnosis of the service and time range in the URL. */
export function DiagnosePage() {
  const { query } = useRoute();
  const service = query.get("service") ?? "";
  const from = Date.parse(query.get("from") ?? "");
  const to = Date.parse(query.get("to") ?? "");
  const key = `diagnosis ${service} ${from} ${to}`;
  const result = useQuery(key, (signal) =>
    diagnosis.diagnose({ service, startTime: optionalTimestamp(from), endTime: optionalTimestamp(to) }, { signal }),
  );
  const submit = (e: Event) => {
    e.preventDefault();
    const form = new FormData(e.currentTarget as HTMLFormElement);
    const field = (name: string) => String(form.get(name)).trim();
    const previous = location.search;
    setQuery({ service: field("service"), from: isoTime(field("from")), to: isoTime(field("to")) });
    if (location.search === previous) result.reload();
  };
  return (
    <Page title="Diagnose" breadcrumb={{ href: "/incidents", label: "Incidents" }}>
      <form key={key} class="filters" onSubmit={submit}>
        <ServiceInput defaultValue={service} placeholder="All services" />
        <TimeField label="From" name="from" ms={from} />
        <TimeField label="To" name="to" ms={to} />
        <button type="submit" class="button is-primary">
          Diagnose
        </button>
      </form>
      <p class="muted">The range is compared with the data before it, and defaults to the last 5 minutes of data.</p>
      <QueryView query={result}>
        {(data) => (
          <>
            {data.concurrent.length > 0 && <ConcurrentFaults faults={data.concurrent} />}
            {data.diagnosis && <Result incident={data.diagnosis} />}
          </>
        )}
      </QueryView>
    </Page>
  );
}

function TimeField({ label, name, ms }: { label: string; name: string; ms: number }) {
  return (
    <label class="field">
      {label}
      <input type="datetime-local" step={1} name={name} defaultValue={localTime(ms).replace(" ", "T")} />
    </label>
  );
}

function Result({ incident }: { incident: Incident }) {
  if (incident.causes.length === 0) {
    return (
      <Empty title="No symptoms found">
        <p>
          Analyzed {localTime(millis(incident.startTime))} to {localTime(millis(incident.endTime))}.
        </p>
        <Warnings warnings={incident.warnings} />
      </Empty>
    );
  }
  return (
    <>
      <Summary incident={incident} />
      <Reasoning incident={incident} />
    </>
  );
}

function ConcurrentFaults({ faults }: { faults: Incident[] }) {
  return (
    <Section title="Other faults in this range">
      <p class="links">
        {faults.map((f) => (
          <a key={f.title} href={withQuery({ service: f.causes[0]?.serviceId })}>
            {f.title}
          </a>
        ))}
      </p>
    </Section>
  );
}
