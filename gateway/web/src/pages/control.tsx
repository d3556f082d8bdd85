import { assembly } from "../api";
import { type ControlFault, ControlPattern } from "../gen/triflow/assembly/v1/assembly_pb";
import { useLoad } from "../load";
import { causeWords, flowText, patternWords, stateWords } from "../model/control";
import { formatCount } from "../model/number";
import { formatClock, millis, timestamp } from "../model/time";
import { Ago, Figure, Section } from "../parts/page";
import { Paged } from "../parts/paged";
import { Empty, Show } from "../parts/states";
import { Status } from "../parts/status";
import { Table } from "../parts/table";
import { setQuery, useAddress } from "../router";
import { FilterToken, Since } from "./window";

const patterns = [ControlPattern.LOST_SIGNAL, ControlPattern.LOOP, ControlPattern.CONFLICT].map((pattern) => ({
  pattern,
  name: patternWords[pattern][1].toLowerCase(),
}));

/** Lists control flow faults, grouped by location. */
export function ControlFaults() {
  const { query } = useAddress();
  const chosen = patterns.find((p) => p.name === query.get("pattern"));
  const service = query.get("service") ?? "";
  const bound = (name: string) => {
    const ms = Date.parse(query.get(name) ?? "");
    return Number.isFinite(ms) ? timestamp(ms) : undefined;
  };
  const read = (pageToken: string, signal?: AbortSignal) =>
    assembly
      .listControlFaults(
        { pattern: chosen?.pattern, service, startTime: bound("from"), endTime: bound("to"), pageSize: 50, pageToken },
        { signal },
      )
      .then((r) => ({ rows: r.faults, token: r.nextPageToken }));
  const key = `control faults ${chosen?.name} ${service} ${query.get("from")} ${query.get("to")}`;
  const first = useLoad(key, (signal) => read("", signal), { every: 5000 });
  return (
    <>
      <form class="filters" onSubmit={(e) => e.preventDefault()}>
        <label class="field">
          Pattern
          <select value={chosen?.name ?? ""} onChange={(e) => setQuery({ pattern: e.currentTarget.value })}>
            <option value="">Any</option>
            {patterns.map((p) => (
              <option key={p.name} value={p.name}>
                {patternWords[p.pattern][1]}: {patternWords[p.pattern][2]}
              </option>
            ))}
          </select>
        </label>
        {service && <FilterToken name="service" value={service} query="service" />}
        <Since label="Time range" />
      </form>
      <Section title="Control flow" flush note="Faults across all traces, newest first">
        <Show of={first} rows={8}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title="No control flow faults">No lost signals, loops or sampling conflicts were detected.</Empty>
            ) : (
              <Paged key={key} first={data} next={read}>
                {(rows) => <ControlFaultTable rows={rows} />}
              </Paged>
            )
          }
        </Show>
      </Section>
    </>
  );
}

function ControlFaultTable({ rows }: { rows: ControlFault[] }) {
  return (
    <Table
      label="Control faults"
      rows={rows}
      id={(f) => `${f.cause} ${f.client} ${f.service} ${f.operation}`}
      columns={[
        {
          title: "Pattern",
          width: "170px",
          cell: (f) => {
            const [tone, word, what] = patternWords[f.pattern];
            return (
              <span title={what}>
                <Status tone={tone}>{word}</Status>
                <span class="second">{causeWords[f.cause] ?? f.cause}</span>
              </span>
            );
          },
        },
        {
          title: "Location and latest evidence",
          cell: (f) => (
            <>
              <span class="name">
                {f.client && f.client !== f.service && `${f.client} → `}
                <a href={`/services/${encodeURIComponent(f.service)}`}>
                  <strong>{f.service}</strong>
                </a>{" "}
                {f.operation}
              </span>
              <span class="second name">{f.detail}</span>
            </>
          ),
        },
        {
          title: "Traces",
          width: "170px",
          cell: (f) => (
            <span class="links">
              {f.traceIds.map((id) => (
                <a key={id} href={`/traces/${id}`} title={id}>
                  <code>{id.slice(0, 8)}</code>
                </a>
              ))}
            </span>
          ),
        },
        { title: "Count", right: true, wide: true, width: "80px", cell: (f) => `${formatCount(f.count)}×` },
        {
          title: "Last seen",
          right: true,
          width: "124px",
          cell: (f) => (
            <>
              <Ago ms={millis(f.lastTime)} />
              <span class="second wide">
                first <Ago ms={millis(f.firstTime)} />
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
  const flow = useLoad(`control ${id}`, (signal) => assembly.getControlFlow({ traceId: id }, { signal }));
  return (
    <Section title="Control flow" note={flow.data && flowText(flow.data)}>
      <Show of={flow} rows={2}>
        {(data) => (
          <dl class="figures">
            {stateWords.map(([state, word, what], i) => {
              const move = data.moves[i];
              const at = millis(move?.time);
              return (
                <Figure key={state} label={word} note={move?.detail || what}>
                  {Number.isFinite(at) ? formatClock(at) : move ? "done" : <span class="dim">pending</span>}
                </Figure>
              );
            })}
          </dl>
        )}
      </Show>
    </Section>
  );
}
