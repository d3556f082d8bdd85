import { ingestion } from "../api";
import { RelativeTime, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { Destination, Endpoint } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { breakerLabels } from "../model/ingestion";
import { signalLabels } from "../model/labels";
import { formatBytes, formatCount } from "../model/number";
import { millis } from "../model/time";
import { useQuery } from "../query";

/** Delivery progress per destination and the health of remote endpoints. */
export function Destinations() {
  const result = useQuery("destinations", (signal) => ingestion.listDestinations({}, { signal }), {
    intervalMillis: 5000,
  });

  return (
    <QueryView query={result} rows={6}>
      {({ destinations }) => (
        <>
          <Section title="Destinations" flush note="Triflow services first">
            {destinations.length === 0 ? <Empty title="No destinations" /> : <Progress rows={destinations} />}
          </Section>
          <Section
            title="Endpoints"
            flush
            note="Priority 0 is tried first; endpoints with equal priority are load balanced"
          >
            <Endpoints destinations={destinations} />
          </Section>
        </>
      )}
    </QueryView>
  );
}

function Progress({ rows }: { rows: Destination[] }) {
  return (
    <Table
      label="Destinations"
      rows={rows}
      id={(d) => `${d.signal} ${d.name}`}
      columns={[
        {
          title: "Destination",
          cell: (d) => (
            <>
              <strong class="name">{d.name}</strong>
              <span class="secondary">{signalLabels[d.signal]}</span>
            </>
          ),
        },
        { title: "Processed", alignRight: true, width: "120px", cell: (d) => formatCount(d.done) },
        {
          title: "Backlog",
          alignRight: true,
          width: "120px",
          cell: (d) => (
            <>
              {formatCount(d.backlogItems)}
              <span class="secondary">{formatBytes(d.backlogBytes)}</span>
            </>
          ),
        },
        {
          title: "Dropped",
          alignRight: true,
          width: "110px",
          cell: (d) => <span class={d.dropped > 0n ? "tone-bad strong" : undefined}>{formatCount(d.dropped)}</span>,
        },
        { title: "Retries", alignRight: true, width: "100px", hideSmall: true, cell: (d) => formatCount(d.retries) },
      ]}
    />
  );
}

function Endpoints({ destinations }: { destinations: Destination[] }) {
  const rows = destinations.flatMap((d) => d.endpoints.map((endpoint) => ({ d, endpoint })));
  if (rows.length === 0) {
    return (
      <Empty title="No remote endpoints">Use --ingestion-routes to forward telemetry to other OTLP backends.</Empty>
    );
  }

  return (
    <Table
      label="Endpoints"
      rows={rows}
      id={({ d, endpoint }) => `${d.signal} ${d.name} ${endpoint.address}`}
      columns={[
        {
          title: "Endpoint",
          cell: ({ d, endpoint: e }) => (
            <>
              <span class="name">{e.address}</span>
              <span class="secondary">
                {d.name}, {signalLabels[d.signal].toLowerCase()},{" "}
                {e.totalPartitions > 0
                  ? `${e.partitions} of ${e.totalPartitions} partitions`
                  : `priority ${e.priority}`}
              </span>
              {e.lastError && <span class="secondary name tone-bad">{e.lastError}</span>}
            </>
          ),
        },
        { title: "Health", width: "130px", cell: ({ endpoint: e }) => <Health endpoint={e} /> },
        {
          title: "Circuit breaker",
          width: "110px",
          cell: ({ endpoint: e }) => {
            if (e.totalPartitions > 0) {
              return null; // Triflow services have no circuit breaker
            }

            const [tone, label] = breakerLabels[e.breaker];
            return <Status tone={tone}>{label}</Status>;
          },
        },
        {
          title: "Sent",
          alignRight: true,
          width: "96px",
          hideSmall: true,
          cell: ({ endpoint: e }) => (
            <>
              {e.totalPartitions === 0 && formatCount(e.sent)}
              <span class="secondary">{formatCount(e.inFlight)} in flight</span>
            </>
          ),
        },
        {
          title: "Failed",
          alignRight: true,
          width: "76px",
          hideSmall: true,
          cell: ({ endpoint: e }) => e.totalPartitions === 0 && formatCount(e.failed),
        },
      ]}
    />
  );
}

function Health({ endpoint: e }: { endpoint: Endpoint }) {
  return (
    <>
      <Status tone={e.healthy ? "good" : "bad"}>{e.healthy ? "Healthy" : "Unhealthy"}</Status>
      {e.changedTime && (
        <span class="secondary">
          changed <RelativeTime ms={millis(e.changedTime)} />
        </span>
      )}
    </>
  );
}
