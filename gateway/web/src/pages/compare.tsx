import type { MessageInitShape } from "@bufbuild/protobuf";
import { assembly } from "../api";
import { LabelText } from "../components/label-text";
import { Operation } from "../components/operation";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { SearchTracesRequestSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import type {
  CompareTracesResponse,
  Fact,
  FactDifference,
  GetBottlenecksResponse,
} from "../gen/triflow/assembly/v1/compare_pb";
import {
  callText,
  comparisonSummary,
  differenceText,
  durationDelta,
  factCondition,
  factText,
  shiftText,
} from "../model/comparison";
import { pluralize } from "../model/labels";
import { formatPercent, formatSigned } from "../model/number";
import { absolute, type Bounds, requestTimes } from "../model/range";
import { narrow } from "../model/search";
import { serviceLabel } from "../model/service";
import { durationMillis, formatDuration } from "../model/time";
import type { Mark } from "../model/view";
import { useQuery } from "../query";
import { href, withQuery } from "../router";
import { useSearchText } from "./search";

type Search = MessageInitShape<typeof SearchTracesRequestSchema>;

/** Returns the URL of the compared traces that also satisfy a condition. */
type SearchHref = (added: string) => string;

/** Compares the kept traces that match a query in a period and in its baseline. */
export function Comparison({ query, period, baseline }: { query: string; period: Bounds; baseline: Bounds }) {
  const search = (bounds: Bounds) => ({ query, ...requestTimes(bounds) });
  const searchHref = (added: string) => href("/traces", { q: narrow(query, added), ...absolute(period) });

  const compared = useQuery(`comparison ${JSON.stringify([query, period, baseline])}`, (signal) =>
    assembly.compareTraces({ selected: search(period), baseline: search(baseline) }, { signal }),
  );

  return (
    <QueryView query={compared} rows={5}>
      {(data) => (
        <>
          <p class="table-note">{comparisonSummary(data)}</p>
          <ComparisonResults data={data} sets={["Period", "Baseline"]} searchHref={searchHref} />
        </>
      )}
    </QueryView>
  );
}

/** Compares a region of the heat map with the other traces within its bounds. name identifies the selection. */
export function RegionComparison({ name, selected, bounds }: { name: string; selected: Search; bounds: Bounds }) {
  const query = useSearchText();
  const searchHref = (added: string) => withQuery({ q: narrow(query, added), view: undefined });

  const compared = useQuery(`comparison ${name}`, (signal) =>
    assembly.compareTraces({ selected, baseline: { query, ...requestTimes(bounds) } }, { signal }),
  );

  const isSample = compared.data?.selected?.more || compared.data?.baseline?.more;

  return (
    <Section
      title="Differences"
      flush
      note={compared.data && `${isSample ? "A sample of " : ""}${comparisonSummary(compared.data, "other trace")}`}
    >
      <QueryView query={compared} rows={5}>
        {(data) =>
          data.selected?.traces ? (
            <ComparisonResults data={data} sets={["Selected", "Rest"]} searchHref={searchHref} />
          ) : (
            <Empty title="No traces in the selected region" />
          )
        }
      </QueryView>
    </Section>
  );
}

/** The names of the selected traces and of their baseline. */
type Sets = [selected: string, baseline: string];

function ComparisonResults({
  data,
  sets,
  searchHref,
}: {
  data: CompareTracesResponse;
  sets: Sets;
  searchHref: SearchHref;
}) {
  const shifts = [
    ...data.times.map((s) => ({ ...s, summary: shiftText(s) })),
    ...data.calls.map((s) => ({ ...s, summary: callText(s) })),
  ];

  if (!data.baseline?.traces) return <Empty title="No traces to compare with" />;
  if (data.facts.length + shifts.length === 0)
    return (
      <Empty title="No significant differences">Detecting smaller differences requires more traces in both sets.</Empty>
    );

  return (
    <>
      {data.facts.length > 0 && <Facts rows={data.facts} sets={sets} searchHref={searchHref} />}
      {shifts.length > 0 && (
        <Table
          label="Changes in duration and call count"
          rows={shifts}
          id={(s) => `${s.serviceId} ${s.operation} ${s.$typeName}`}
          columns={[
            { title: "Operation", cell: (s) => <Operation value={s} /> },
            { title: "Per trace", alignRight: true, width: "240px", cell: (s) => s.summary },
            {
              title: "Effect size",
              alignRight: true,
              width: "150px",
              hideSmall: true,
              cell: (s) => <Estimate text={differenceText(s.difference)} />,
            },
          ]}
        />
      )}
      <p class="table-note">
        Ranges are 95 % confidence intervals. Effect size is the probability that a selected trace has a higher value
        than a baseline trace, minus the probability that it has a lower one. Correlation does not imply causation.
      </p>
    </>
  );
}

function Estimate({ text: [value, interval] }: { text: [string, string] }) {
  return (
    <>
      {value}
      <span class="secondary">{interval}</span>
    </>
  );
}

const maxVisibleFacts = 3;

function FactLines({ facts }: { facts: Fact[] }) {
  return facts.map((f) => (
    <div key={`${f.kind} ${f.serviceId} ${factText(f)}`}>
      <strong>{serviceLabel(f.serviceId)}</strong> <LabelText text={factText(f)} />
    </div>
  ));
}

function Facts({ rows, sets, searchHref }: { rows: FactDifference[]; sets: Sets; searchHref: SearchHref }) {
  return (
    <Table
      label="Differences in frequency"
      rows={rows}
      id={(d) => d.facts.map((f) => `${f.kind} ${f.serviceId} ${factText(f)}`).join()}
      columns={[
        {
          title: "Property",
          cell: (d) => (
            <div class="name">
              <FactLines facts={d.facts.slice(0, maxVisibleFacts)} />
              {d.facts.length > maxVisibleFacts && (
                <details>
                  <summary>and {d.facts.length - maxVisibleFacts} more that always co-occur</summary>
                  <FactLines facts={d.facts.slice(maxVisibleFacts)} />
                </details>
              )}
              {d.instead.length > 0 && <Instead label={sets[1]} facts={d.instead} />}
              {d.otherValues > 0 && <div class="secondary">and {pluralize(d.otherValues, "other value")}</div>}
            </div>
          ),
        },
        {
          title: "Examples",
          width: "92px",
          cell: (d) => d.selected > 0 && <Examples difference={d} searchHref={searchHref} />,
        },
        { title: sets[0], alignRight: true, width: "90px", cell: (d) => <Share value={d.selected} mark="change" /> },
        { title: sets[1], alignRight: true, width: "90px", cell: (d) => <Share value={d.baseline} mark="usual" /> },
        {
          title: "Difference",
          alignRight: true,
          width: "150px",
          hideSmall: true,
          cell: (d) => <Estimate text={differenceText(d.difference)} />,
        },
      ]}
    />
  );
}

/** The facts that the baseline has instead. Many of them, or a stack trace, are folded. */
function Instead({ label, facts }: { label: string; facts: Fact[] }) {
  const maxUnfoldedCharacters = 100;
  const text = facts.map(factText).join(", ");
  if (text.length <= maxUnfoldedCharacters)
    return (
      <div class="secondary">
        {label}: <LabelText text={text} />
      </div>
    );

  return (
    <details class="secondary">
      <summary>
        {label}: {pluralize(facts.length, "other property", "other properties")}
      </summary>
      <FactLines facts={facts} />
    </details>
  );
}

function Share({ value, mark }: { value: number; mark: Mark }) {
  return (
    <>
      {formatPercent(value)}
      <span class={`share-bar mark-${mark}`}>
        <span style={{ width: `${100 * value}%` }} />
      </span>
    </>
  );
}

/** Links to the matching traces, if search can express the fact. */
function Examples({ difference, searchHref }: { difference: FactDifference; searchHref: SearchHref }) {
  const added = difference.facts.map(factCondition).find(Boolean);
  return added ? <a href={searchHref(added)}>Traces</a> : null;
}

/** Shows the operations that contribute most to the latency of the slowest traces. */
export function Bottlenecks({ name, search }: { name: string; search: Search }) {
  const found = useQuery(`bottlenecks ${name}`, (signal) => assembly.getBottlenecks({ traces: search }, { signal }));
  const query = useSearchText();
  const threshold = found.data?.slowDuration && durationMillis(found.data.slowDuration);

  return (
    <Section
      title="Bottlenecks"
      flush
      note={found.data && slowNote(found.data)}
      actions={
        threshold !== undefined && (
          <a
            href={withQuery({
              view: undefined,
              q: narrow(query, `duration>=${threshold < 1 ? threshold.toFixed(6) : Math.floor(threshold)}ms`),
            })}
          >
            View slow traces
          </a>
        )
      }
    >
      <QueryView query={found} rows={5}>
        {({ bottlenecks }) =>
          bottlenecks.length === 0 ? (
            <Empty title="No matching traces" />
          ) : (
            <IncrementalList rows={bottlenecks}>
              {(rows) => (
                <Table
                  label="Bottlenecks"
                  rows={rows}
                  id={(b) => `${b.serviceId} ${b.operation} ${b.transitTo}`}
                  columns={[
                    { title: "Operation", cell: (b) => <Operation value={b} /> },
                    { title: "Slow", alignRight: true, width: "80px", cell: (b) => formatPercent(b.slowShare) },
                    { title: "Others", alignRight: true, width: "80px", cell: (b) => formatPercent(b.restShare) },
                    {
                      title: "Difference",
                      alignRight: true,
                      width: "150px",
                      hideSmall: true,
                      cell: (b) => (
                        <Estimate text={differenceText({ value: b.difference, low: b.low, high: b.high })} />
                      ),
                    },
                    {
                      title: "Added time",
                      alignRight: true,
                      width: "96px",
                      cell: (b) => formatSigned(durationDelta(b.slowTime, b.restTime), formatDuration),
                    },
                  ]}
                />
              )}
            </IncrementalList>
          )
        }
      </QueryView>
    </Section>
  );
}

function slowNote({ traces, slow }: GetBottlenecksResponse): string {
  return `Share of the critical path in the slowest ${slow?.traces ?? 0} of ${pluralize(traces?.traces ?? 0, "trace")} vs. the others`;
}
