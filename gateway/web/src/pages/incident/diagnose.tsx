import { diagnosis } from "../../api";
import { EntityPicker, UnknownService } from "../../components/entity-picker";
import { Page, Section } from "../../components/page";
import { Empty, QueryView } from "../../components/states";
import { Warnings } from "../../components/status";
import { TimeRangePicker } from "../../components/time-range";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { closedBounds, last } from "../../model/range";
import { formatTimestamp, millis, timestamp } from "../../model/time";
import { useQuery } from "../../query";
import { useTimeRange } from "../../range";
import { setQuery, useRoute, withQuery } from "../../router";
import { Alternatives } from "./alternatives";
import { OtherChanges } from "./changes";
import { Report } from "./report";
import { Step } from "./step";

const localTime = (ms: number) => formatTimestamp(ms).slice(0, 19);

/** On-demand diagnosis of the service and time range in the URL. */
export function DiagnosePage() {
  const service = useRoute().query.get("service") ?? "";
  const range = useTimeRange(last("5m"));

  const result = useQuery(`diagnosis ${service} ${range.key} ${range.selected}`, (signal) => {
    const { from, to } = closedBounds(range, Date.now());
    const times = range.selected ? { startTime: timestamp(from), endTime: timestamp(to) } : {};
    return diagnosis.diagnose({ service, ...times }, { signal });
  });

  const submit = (e: Event) => {
    e.preventDefault();
    const entered = String(new FormData(e.currentTarget as HTMLFormElement).get("service")).trim();
    if (entered === service) result.reload();
    else setQuery({ service: entered });
  };

  return (
    <Page
      title="Diagnose"
      breadcrumb={{ href: "/incidents", label: "Incidents" }}
      actions={<TimeRangePicker range={range} />}
    >
      <form key={service} class="filters" onSubmit={submit}>
        <EntityPicker defaultValue={service} placeholder="All services" />
        <button type="submit" class="button is-primary">
          Diagnose
        </button>
      </form>
      <p class="muted">The range is compared with the data before it, and defaults to the last 5 minutes of data.</p>
      <UnknownService name={service} />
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

function Result({ incident }: { incident: Incident }) {
  const analyzed = `Analyzed ${localTime(millis(incident.startTime))} to ${localTime(millis(incident.endTime))}.`;

  if (incident.causes.length === 0) {
    return (
      <Empty title={incident.title}>
        <p>{analyzed}</p>
        <Warnings warnings={incident.warnings} />
      </Empty>
    );
  }

  return (
    <div class="incident">
      <Report incident={incident} next={<Step incident={incident} />}>
        <p class="muted">{analyzed}</p>
        <Warnings warnings={incident.warnings} />
      </Report>
      <div class="incident-parts">
        <div class="incident-folds">
          <OtherChanges incident={incident} />
          <Alternatives incident={incident} />
        </div>
      </div>
    </div>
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
