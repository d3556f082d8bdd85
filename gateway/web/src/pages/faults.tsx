import { ingestion } from "../api";
import { RelativeTime, Section } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { FaultClass, type Fault as IngestionFault } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { faultLabels } from "../model/ingestion";
import { signalLabels } from "../model/labels";
import { formatCount } from "../model/number";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { setQuery, useRoute } from "../router";

const classes = [
  FaultClass.CRASH,
  FaultClass.OMISSION,
  FaultClass.TIMING,
  FaultClass.RESPONSE,
  FaultClass.BYZANTINE,
].map((c) => ({ class: c, name: faultLabels[c][1].toLowerCase() }));

/** Lists detected ingestion faults with their evidence. */
export function Faults() {
  const selected = classes.find((c) => c.name === useRoute().query.get("class"));

  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    ingestion
      .listFaults({ class: selected?.class, pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.faults, token: r.nextPageToken }));

  const key = `faults ${selected?.name}`;
  const first = useQuery(key, (signal) => fetchPage("", signal), { intervalMillis: 5000 });

  return (
    <>
      <form class="filters" onSubmit={(e) => e.preventDefault()}>
        <label class="field">
          Class
          <select value={selected?.name ?? ""} onChange={(e) => setQuery({ class: e.currentTarget.value })}>
            <option value="">Any</option>
            {classes.map((c) => (
              <option key={c.name} value={c.name}>
                {faultLabels[c.class][1]}: {faultLabels[c.class][2]}
              </option>
            ))}
          </select>
        </label>
      </form>
      <Section title="Faults" flush note="Grouped by kind and source, newest first">
        <QueryView query={first} rows={8}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title={selected ? "No faults of this class" : "No faults"} />
            ) : (
              <Paged key={key} first={data} next={fetchPage}>
                {(rows) => <FaultTable rows={rows} />}
              </Paged>
            )
          }
        </QueryView>
      </Section>
    </>
  );
}

function FaultTable({ rows }: { rows: IngestionFault[] }) {
  return (
    <Table
      label="Faults"
      rows={rows}
      id={(f) => `${f.class} ${f.kind} ${f.signal} ${f.subject}`}
      columns={[
        {
          title: "Class",
          width: "126px",
          cell: (f) => {
            const [tone, label, description] = faultLabels[f.class];

            return (
              <span title={description}>
                <Status tone={tone}>{label}</Status>
                <span class="secondary">{f.kind}</span>
              </span>
            );
          },
        },
        {
          title: "Source and latest evidence",
          cell: (f) => (
            <>
              <strong class="name">{f.subject}</strong>
              {f.signal !== 0 && `, ${signalLabels[f.signal].toLowerCase()}`}
              <span class="secondary name">{f.text}</span>
            </>
          ),
        },
        {
          title: "Count",
          alignRight: true,
          hideSmall: true,
          width: "100px",
          cell: (f) => (
            <>
              {formatCount(f.count)}×{f.items > 0n && <span class="secondary">{formatCount(f.items)} items</span>}
            </>
          ),
        },
        {
          title: "Last seen",
          alignRight: true,
          width: "124px",
          cell: (f) => (
            <>
              <RelativeTime ms={millis(f.lastTime)} />
              <span class="secondary hide-small">
                first <RelativeTime ms={millis(f.firstTime)} />
              </span>
            </>
          ),
        },
      ]}
    />
  );
}
