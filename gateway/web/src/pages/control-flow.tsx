import { assembly } from "../api";
import { RelativeTime, Section, Stat } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { type ControlFault, ControlPattern } from "../gen/triflow/assembly/v1/assembly_pb";
import { controlCauseLabels, flowText, patternLabels, stateLabels } from "../model/control";
import { formatCount } from "../model/number";
import { serviceLabel } from "../model/service";
import { formatTime, millis } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { setQuery, useRoute } from "../router";

const patterns = [ControlPattern.LOST_SIGNAL, ControlPattern.LOOP, ControlPattern.CONFLICT].map((pattern) => ({
  pattern,
  name: patternLabels[pattern][1].toLowerCase(),
}));

/** Lists control flow faults, grouped by location. */
export function ControlFaults({ service, range }: { service: string; range: PageRange }) {
  const { query } = useRoute();
  const selected = patterns.find((p) => p.name === query.get("pattern"));

  const pages = usePages(
    `control faults ${selected?.name} ${service}`,
    range,
    (page, signal) =>
      assembly
        .listControlFaults({ ...page, pattern: selected?.pattern, service, pageSize: 50 }, { signal })
        .then((r) => ({ rows: r.faults, token: r.nextPageToken })),
    { intervalMillis: 5000 },
  );

  return (
    <Section
      title="Control flow faults"
      flush
      note="Across all traces, newest first"
      actions={
        <label class="select">
          <span class="sr-only">Pattern</span>
          <select value={selected?.name ?? ""} onChange={(e) => setQuery({ pattern: e.currentTarget.value })}>
            <option value="">All patterns</option>
            {patterns.map((p) => (
              <option key={p.name} value={p.name}>
                {patternLabels[p.pattern][1]}
              </option>
            ))}
          </select>
        </label>
      }
    >
      <QueryView query={pages} rows={8}>
        {(data) =>
          data.first.rows.length === 0 ? (
            <Empty title="No control flow faults">No lost signals, loops or sampling conflicts were detected.</Empty>
          ) : (
            <Paged {...data}>{(rows) => <ControlFaultTable rows={rows} />}</Paged>
          )
        }
      </QueryView>
    </Section>
  );
}

function ControlFaultTable({ rows }: { rows: ControlFault[] }) {
  return (
    <Table
      label="Control faults"
      rows={rows}
      id={(f) => `${f.cause} ${f.clientId} ${f.serviceId} ${f.operation}`}
      columns={[
        {
          title: "Pattern",
          width: "170px",
          cell: (f) => {
            const [tone, label, description] = patternLabels[f.pattern];

            return (
              <span title={description}>
                <Status tone={tone}>{label}</Status>
                <span class="secondary">{controlCauseLabels[f.cause] ?? f.cause}</span>
              </span>
            );
          },
        },
        {
          title: "Location and latest evidence",
          cell: (f) => (
            <>
              <span class="name">
                {f.clientId && f.clientId !== f.serviceId && `${serviceLabel(f.clientId)} → `}
                <a href={`/services/${encodeURIComponent(f.serviceId)}`}>
                  <strong>{serviceLabel(f.serviceId)}</strong>
                </a>{" "}
                {f.operation}
              </span>
              <span class="secondary name">{f.detail}</span>
            </>
          ),
        },
        {
          title: "Traces",
          width: "170px",
          cell: (f) => (
            <span class="links">
              {f.traceIds.map((id) => (
                <a key={id} href={`/traces/${id}?view=order`} title={id}>
                  <code>{id.slice(0, 8)}</code>
                </a>
              ))}
            </span>
          ),
        },
        { title: "Count", alignRight: true, hideSmall: true, width: "80px", cell: (f) => `${formatCount(f.count)}×` },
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

/** The control flow state transitions of one trace. */
export function ControlFlow({ id }: { id: string }) {
  const flow = useQuery(`control ${id}`, (signal) => assembly.getControlFlow({ traceId: id }, { signal }));

  return (
    <Section title="Control flow" note={flow.data && flowText(flow.data)}>
      <QueryView query={flow} rows={2}>
        {(data) => (
          <dl class="stats">
            {stateLabels.map(([state, label, description], i) => {
              const move = data.moves[i];
              const at = millis(move?.time);
              const progress = move ? "done" : <span class="muted">pending</span>;

              return (
                <Stat key={state} label={label} note={move?.detail || description}>
                  {Number.isFinite(at) ? formatTime(at) : progress}
                </Stat>
              );
            })}
          </dl>
        )}
      </QueryView>
    </Section>
  );
}
