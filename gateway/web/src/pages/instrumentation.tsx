import { ingestion } from "../api";
import { Fold, OptionalNumber, Page, Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { PartialResultsWarning } from "../components/partial-results";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { type Column, Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { ServiceInstrumentation } from "../gen/triflow/assembly/v1/instrumentation_pb";
import type { ServiceQuality } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { formatPercent } from "../model/number";
import { last } from "../model/range";
import { signalName } from "../model/sender";
import { serviceHref } from "../model/service";
import { formatDuration } from "../model/time";
import { useQuery } from "../query";
import { useTelemetryRange } from "../range";
import { href, useRoute } from "../router";
import { ControlFaults } from "./control-flow";
import { FilterChip } from "./filters";
import { Answer, GapList, questions, useInstrumentation } from "./gaps";

/** The gaps, control flow faults and data quality of all services or of one. */
export function InstrumentationPage() {
  const range = useTelemetryRange(last("15m"));
  const service = useRoute().query.get("service") ?? "";
  const check = useInstrumentation(service, range);

  return (
    <Page title="Instrumentation" actions={<TimeRangePicker range={range} />}>
      {service && (
        <div class="filters">
          <FilterChip name="service" value={service} query="service" />
        </div>
      )}
      <QueryView query={check}>
        {({ services, gaps }) =>
          services.length === 0 ? (
            <Empty title="No telemetry to check in this time range" />
          ) : (
            <>
              <Section title="Gaps" note="Largest effect first">
                <GapList gaps={gaps} withServices />
              </Section>
              <Section title="Questions that the telemetry can answer" flush>
                <IncrementalList rows={services} step={20}>
                  {(rows) => <AnswerTable rows={rows} />}
                </IncrementalList>
              </Section>
            </>
          )
        }
      </QueryView>
      <ControlFaults service={service} range={range} />
      <div class="folds">
        <Fold title="Data quality">
          <DataQuality service={service} />
        </Fold>
      </div>
    </Page>
  );
}

const serviceColumn: Column<{ serviceId: string }> = {
  title: "Service",
  width: "180px",
  cell: (row) => (
    <strong class="name">
      <ServiceName id={row.serviceId} />
    </strong>
  ),
};

function AnswerTable({ rows }: { rows: ServiceInstrumentation[] }) {
  const answerColumns = [...questions].map(
    ([question, title]): Column<ServiceInstrumentation> => ({
      title,
      width: "130px",
      cell: (service) => <Answer service={service} question={question} />,
    }),
  );

  return (
    <Table
      label="Answers"
      rows={rows}
      id={(s) => s.serviceId}
      href={(s) => href(serviceHref(s.serviceId))}
      columns={[serviceColumn, ...answerColumns]}
    />
  );
}

function qualityColumn(
  title: string,
  value: (s: ServiceQuality) => number | undefined,
  format = formatPercent,
): Column<ServiceQuality> {
  return { title, alignRight: true, width: "100px", cell: (s) => <OptionalNumber value={value(s)} format={format} /> };
}

const qualityColumns: Column<ServiceQuality>[] = [
  serviceColumn,
  { title: "Signal", width: "90px", cell: (s) => signalName(s.signal) },
  qualityColumn("Complete", (s) => s.quality?.completeness),
  qualityColumn("Accurate", (s) => s.quality?.accuracy),
  qualityColumn("Consistent", (s) => s.quality?.consistency),
  qualityColumn(
    "Delay",
    (s) => s.quality?.timelinessSeconds,
    (seconds) => formatDuration(seconds * 1000),
  ),
];

function DataQuality({ service }: { service: string }) {
  const quality = useQuery(`quality ${service}`, (signal) => ingestion.listQuality({ service }, { signal }), {
    intervalMillis: 15_000,
  });

  return (
    <QueryView query={quality} rows={3}>
      {({ services, coverage }) => (
        <>
          <PartialResultsWarning coverage={coverage} />
          <IncrementalList rows={services} step={30}>
            {(rows) => (
              <Table
                label="Data quality"
                rows={rows}
                id={(s) => `${s.serviceId} ${s.signal}`}
                columns={qualityColumns}
              />
            )}
          </IncrementalList>
          <p class="table-note">
            Since startup. These figures show whether telemetry arrives intact, not whether it is sufficient.
          </p>
        </>
      )}
    </QueryView>
  );
}
