import { ingestion } from "../api";
import { ServiceFilter } from "../components/entity-picker";
import { OptionalNumber, RelativeTime, Section } from "../components/page";
import { Paged } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { Sender } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { formatCount } from "../model/number";
import {
  batchesText,
  parseSignal,
  rejectionSummary,
  senderId,
  senderQuery,
  signalName,
  sortSenders,
} from "../model/sender";
import { durationMillis, formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { href, setQuery, useRoute } from "../router";
import { GettingStarted } from "./getting-started";

/** Lists senders, one row per service, signal, SDK and address. */
export function Senders() {
  const { query } = useRoute();

  const filter = {
    signal: parseSignal(query.get("signal")),
    service: query.get("service") ?? "",
  };

  const key = `senders ${JSON.stringify(filter)}`;

  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    ingestion
      .listSenders({ ...filter, pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.senders, token: r.nextPageToken, forgotten: r.evicted }));

  const first = useQuery(key, (signal) => fetchPage("", signal), { intervalMillis: 5000 });
  const filtered = filter.signal !== 0 || filter.service !== "";

  const emptyState = filtered ? (
    <Empty title="No matching senders">
      <a href="/ingestion">Clear filters</a>
    </Empty>
  ) : (
    <GettingStarted />
  );

  return (
    <>
      <Filters />
      <Section title="Senders" flush note={note(first.data?.forgotten)}>
        <QueryView query={first} rows={10}>
          {(data) =>
            data.rows.length > 0 ? (
              <Paged key={key} first={data} next={fetchPage}>
                {(rows) => <SenderTable rows={sortSenders(rows)} />}
              </Paged>
            ) : (
              emptyState
            )
          }
        </QueryView>
      </Section>
    </>
  );
}

function note(forgotten: bigint | undefined): string {
  const order = "Active senders first; totals since startup";
  return forgotten ? `${order}; ${formatCount(forgotten)} evicted` : order;
}

function Filters() {
  const { query } = useRoute();
  const [signal, service] = ["signal", "service"].map((k) => query.get(k) ?? "");

  return (
    <form class="filters" onSubmit={(e) => e.preventDefault()}>
      <label class="field">
        Signal
        <select value={signal} onChange={(e) => setQuery({ signal: e.currentTarget.value })}>
          <option value="">Any</option>
          <option value="traces">Traces</option>
          <option value="logs">Logs</option>
          <option value="metrics">Metrics</option>
        </select>
      </label>

      <ServiceFilter value={service ?? ""} />
    </form>
  );
}

function SenderTable({ rows }: { rows: Sender[] }) {
  return (
    <Table
      label="Senders"
      rows={rows}
      id={senderId}
      href={(s) => href("/ingestion/sender", senderQuery(s))}
      columns={[
        {
          title: "Service",
          cell: (s) => (
            <>
              <strong class="name">
                <ServiceName id={s.serviceId} />
              </strong>
              <span class="secondary">
                {signalName(s.signal)}
                {s.sdk && `, ${s.sdk}`}
              </span>
            </>
          ),
        },
        {
          title: "Source",
          width: "128px",
          hideSmall: true,
          cell: (s) => (
            <>
              <span class="name">{s.address}</span>
              <span class="secondary">
                {s.tenant}
                {s.credential && `, key ${s.credential}`}
              </span>
            </>
          ),
        },
        {
          title: "Accepted",
          alignRight: true,
          width: "108px",
          cell: (s) => (
            <>
              {formatCount(s.accepted)}
              <span class="secondary hide-small">{batchesText(s.batches)}</span>
            </>
          ),
        },
        {
          title: "Rejected",
          width: "104px",
          cell: (s) => (
            <span class={s.rejected.length ? "tone-bad strong" : "muted"}>{rejectionSummary(s.rejected)}</span>
          ),
        },
        { title: "Lag", alignRight: true, width: "100px", hideSmall: true, cell: (s) => <Lag sender={s} /> },
        {
          title: "Delay",
          alignRight: true,
          hideMedium: true,
          width: "84px",
          cell: (s) => <OptionalNumber value={s.quality?.timelinessSeconds} format={(v) => formatDuration(v * 1000)} />,
        },
        {
          title: "Last batch",
          alignRight: true,
          width: "116px",
          cell: (s) => (
            <>
              <RelativeTime ms={millis(s.lastTime)} />
              <span class="secondary hide-small">
                first <RelativeTime ms={millis(s.firstTime)} />
              </span>
            </>
          ),
        },
      ]}
    />
  );
}

function Lag({ sender: { lag } }: { sender: Sender }) {
  const known = lag !== undefined && lag.items > 0n;

  return (
    <>
      <OptionalNumber value={known ? durationMillis(lag.p50) : undefined} format={formatDuration} />
      {known && <span class="secondary">p99 {formatDuration(durationMillis(lag.p99))}</span>}
    </>
  );
}
