import type { MessageInitShape } from "@bufbuild/protobuf";
import { assembly } from "../api";
import type { SearchTracesRequestSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import type {
  CompareTracesResponse,
  Fact,
  FactDifference,
  GetBottlenecksResponse,
} from "../gen/triflow/assembly/v1/compare_pb";
import { useLoad } from "../load";
import { callText, differenceText, earlier, factFilters, factText, longerBy, shiftText } from "../model/difference";
import { formatShare, formatSigned } from "../model/number";
import { durationMillis, formatDuration } from "../model/time";
import { count } from "../model/words";
import { Operation } from "../parts/operation";
import { Section } from "../parts/page";
import { Gradual } from "../parts/paged";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { setQuery, useAddress, withQuery } from "../router";

type Search = MessageInitShape<typeof SearchTracesRequestSchema>;

/** Baseline options: other traces in the same time range, or the same search shifted back in time. */
const against = [
  { id: "", label: "vs. other traces in this time range" },
  { id: "1h", label: "vs. one hour earlier", earlier: 3_600_000 },
  { id: "24h", label: "vs. one day earlier", earlier: 24 * 3_600_000 },
];

/** Compares search results with a baseline. name uniquely identifies the search. */
export function Differences({ name, search }: { name: string; search: Search }) {
  const asked = useAddress().query.get("baseline") ?? "";
  const by = against.find((a) => a.id === asked)?.earlier;
  const compared = useLoad(`differences ${name} ${by}`, (signal) =>
    assembly.compareTraces(by ? earlier(search, by, Date.now()) : { selected: search }, { signal }),
  );
  return (
    <Section
      title="Comparison"
      flush
      note={compared.data && compareNote(compared.data)}
      actions={
        <label class="select">
          <span class="sr">Baseline</span>
          <select value={asked} onChange={(e) => setQuery({ baseline: e.currentTarget.value })}>
            {against.map((a) => (
              <option key={a.id} value={a.id}>
                {a.label}
              </option>
            ))}
          </select>
        </label>
      }
    >
      <Show of={compared} rows={5}>
        {(data) => <Found data={data} />}
      </Show>
    </Section>
  );
}

function compareNote({ selected, baseline, duration }: CompareTracesResponse): string {
  const sets = `${count(selected?.traces ?? 0, "trace")} vs. ${count(baseline?.traces ?? 0, "baseline trace")}`;
  return duration ? `${sets}; duration ${shiftText(duration)}` : sets;
}

function Found({ data }: { data: CompareTracesResponse }) {
  const shifts = [
    ...data.times.map((s) => ({ ...s, what: shiftText(s) })),
    ...data.calls.map((s) => ({ ...s, what: callText(s) })),
  ];
  if (!data.baseline?.traces)
    return (
      <Empty title="No baseline traces">
        Narrow the search, for example to <a href="/traces?status=error&view=comparison">traces with errors</a>.
      </Empty>
    );
  if (data.facts.length + shifts.length === 0)
    return (
      <Empty title="No significant differences">
        Detecting smaller differences requires more traces in both sets.
      </Empty>
    );
  return (
    <>
      {data.facts.length > 0 && <Facts rows={data.facts} />}
      {shifts.length > 0 && (
        <Table
          label="Changes in duration and call count"
          rows={shifts}
          id={(s) => `${s.service} ${s.operation} ${s.$typeName}`}
          columns={[
            { title: "Operation", cell: (s) => <Operation of={s} /> },
            { title: "Per trace", right: true, width: "240px", cell: (s) => s.what },
            {
              title: "Effect size",
              right: true,
              width: "150px",
              wide: true,
              cell: (s) => <Estimate text={differenceText(s.difference)} />,
            },
          ]}
        />
      )}
      <p class="table-note">
        Ranges are 95 % confidence intervals. Effect size is the probability that a selected trace has a higher value than a baseline trace, minus the probability that it has a lower one. Correlation does not imply causation.
      </p>
    </>
  );
}

function Estimate({ text: [value, interval] }: { text: [string, string] }) {
  return (
    <>
      {value}
      <span class="second">{interval}</span>
    </>
  );
}

const plainest = 3;

function FactLines({ facts }: { facts: Fact[] }) {
  return facts.map((f) => (
    <div key={`${f.kind} ${f.service} ${factText(f)}`}>
      <strong>{f.service}</strong> {factText(f)}
    </div>
  ));
}

function Facts({ rows }: { rows: FactDifference[] }) {
  return (
    <Table
      label="Differences in frequency"
      rows={rows}
      id={(d) => d.facts.map((f) => `${f.kind} ${f.service} ${factText(f)}`).join()}
      columns={[
        {
          title: "Property",
          cell: (d) => (
            <>
              <FactLines facts={d.facts.slice(0, plainest)} />
              {d.facts.length > plainest && (
                <details>
                  <summary>and {d.facts.length - plainest} more that always co-occur</summary>
                  <FactLines facts={d.facts.slice(plainest)} />
                </details>
              )}
              {d.instead.length > 0 && <div class="second">Baseline: {d.instead.map(factText).join(", ")}</div>}
              {d.otherValues > 0 && <div class="second">and {count(d.otherValues, "other value")}</div>}
            </>
          ),
        },
        { title: "Examples", width: "92px", cell: (d) => d.selected > 0 && <Examples of={d} /> },
        { title: "Selected", right: true, width: "80px", cell: (d) => formatShare(d.selected) },
        { title: "Baseline", right: true, width: "80px", cell: (d) => formatShare(d.baseline) },
        {
          title: "Difference",
          right: true,
          width: "150px",
          wide: true,
          cell: (d) => <Estimate text={differenceText(d.difference)} />,
        },
      ]}
    />
  );
}

/** Links to the matching traces, if search can express the fact. */
function Examples({ of }: { of: FactDifference }) {
  const { query } = useAddress();
  const [service, operation, status, attribute] = ["service", "operation", "status", "attribute"].map(
    (key) => query.get(key) ?? "",
  ) as [string, string, string, string];
  for (const fact of of.facts) {
    const filters = factFilters(fact, { service, operation, status, attribute });
    if (filters) return <a href={withQuery({ view: undefined, ...filters })}>Traces</a>;
  }
  return null;
}

/** Shows the operations that contribute most to the latency of the slowest traces. */
export function Bottlenecks({ name, search }: { name: string; search: Search }) {
  const found = useLoad(`bottlenecks ${name}`, (signal) => assembly.getBottlenecks({ traces: search }, { signal }));
  const least = found.data?.slowDuration && durationMillis(found.data.slowDuration);
  return (
    <Section
      title="Bottlenecks"
      flush
      note={found.data && slowNote(found.data)}
      actions={
        least !== undefined && (
          <a href={withQuery({ view: undefined, min: `${least < 1 ? least : Math.floor(least)}ms` })}>
            View slow traces
          </a>
        )
      }
    >
      <Show of={found} rows={5}>
        {({ bottlenecks }) =>
          bottlenecks.length === 0 ? (
            <Empty title="No matching traces" />
          ) : (
            <Gradual rows={bottlenecks}>
              {(rows) => (
                <Table
                  label="Bottlenecks"
                  rows={rows}
                  id={(b) => `${b.service} ${b.operation}`}
                  columns={[
                    { title: "Operation", cell: (b) => <Operation of={b} /> },
                    { title: "Slow", right: true, width: "80px", cell: (b) => formatShare(b.slowShare) },
                    { title: "Others", right: true, width: "80px", cell: (b) => formatShare(b.restShare) },
                    {
                      title: "Difference",
                      right: true,
                      width: "150px",
                      wide: true,
                      cell: (b) => (
                        <Estimate text={differenceText({ value: b.difference, low: b.low, high: b.high })} />
                      ),
                    },
                    {
                      title: "Added time",
                      right: true,
                      width: "96px",
                      cell: (b) => formatSigned(longerBy(b.slowTime, b.restTime), formatDuration),
                    },
                  ]}
                />
              )}
            </Gradual>
          )
        }
      </Show>
    </Section>
  );
}

function slowNote({ traces, slow }: GetBottlenecksResponse): string {
  return `Share of the critical path in the slowest ${slow?.traces ?? 0} of ${count(traces?.traces ?? 0, "trace")} vs. the others`;
}
