import { logs } from "../api";
import { DateTime, Section, Tabs } from "../components/page";
import { Paged, type ResultPage } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Severity } from "../components/status";
import { Table } from "../components/table";
import type { LogTemplate } from "../gen/triflow/logs/v1/logs_pb";
import { fitToData } from "../latest";
import { pluralize } from "../model/labels";
import { formatCount, formatShort } from "../model/number";
import { type Bounds, fitStart, requestTimes, stepOf } from "../model/range";
import { narrow } from "../model/search";
import {
  growth,
  isGrowing,
  joinCounts,
  newAfter,
  type SplitRange,
  splitRange,
  type TemplateCounts,
  type Trend,
} from "../model/templates";
import { formatDuration, millis, timestamp } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { href, useRoute, withQuery } from "../router";
import { NoMatches, useSearchText } from "./search";

/** The limits of the API. */
const maxGroups = 10_000;
const maxPageSize = 1000;

const pageSize = 100;

/** Counts the matching records of each template in both parts of the range, and finds the new templates. */
export function useTemplates(key: string, query: string, range: PageRange) {
  return useQuery(key && `templates ${key}`, async (signal) => {
    const count = (bounds: Bounds) =>
      logs.aggregateLogs({ logs: { query, ...requestTimes(bounds) }, groupBy: ["template"], maxGroups }, { signal });

    // A range that starts before the logs would make every template new and growing.
    const whole = await fitToData("logs", range, Date.now(), signal);
    const first = await firstRecordTime(whole, signal);
    const parts = splitRange(fitStart(whole, first));

    const [earlier, recent, unseen] = await Promise.all([
      count({ from: whole.from, to: parts.split }),
      count({ from: parts.split, to: parts.to }),
      templatesSince(newAfter(whole, first), signal),
    ]);

    const counts = joinCounts(earlier.groups, recent.groups);
    const total = (id: string) => counts.get(id)!.earlier + counts.get(id)!.recent;
    const all = [...counts.keys()].sort((a, b) => total(b) - total(a));

    const fresh = unseen.templates.sort((a, b) => millis(b.firstTime) - millis(a.firstTime)).map((t) => t.id);
    const isNew = new Set(fresh);
    const growing = all.filter((id) => !isNew.has(id) && isGrowing(counts.get(id)!, parts));

    const ids: Record<Trend, string[]> = { "": all, new: fresh.filter((id) => counts.has(id)), growing };
    return { ids, counts, parts, omitted: earlier.other + recent.other, omitsNew: unseen.isCut };
  });
}

/** Returns about the time of the first record in some bounds, or 0 if there are earlier records. */
async function firstRecordTime({ from, to }: Bounds, signal: AbortSignal): Promise<number> {
  if ((await hasRecordBefore(from, signal)) || !(await hasRecordBefore(to, signal))) return 0;

  // Searches for one record find the step that has it. An aggregation would read all records.
  const step = stepOf({ from, to }, 1000);
  let [first, last] = [Math.floor(from / step), Math.ceil(to / step)];

  while (last - first > 1) {
    const middle = Math.floor((first + last) / 2);
    if (await hasRecordBefore(middle * step, signal)) last = middle;
    else first = middle;
  }

  return first * step;
}

async function hasRecordBefore(time: number, signal: AbortSignal): Promise<boolean> {
  return (await logs.searchLogs({ endTime: timestamp(Math.max(1, time)), pageSize: 1 }, { signal })).logs.length > 0;
}

/** Returns up to maxGroups templates that were first seen after a time. */
async function templatesSince(time: number, signal: AbortSignal) {
  const templates: LogTemplate[] = [];
  let pageToken = "";

  do {
    const page = await logs.listTemplates(
      { firstSeenAfter: timestamp(time), pageSize: maxPageSize, pageToken },
      { signal },
    );

    templates.push(...page.templates);
    pageToken = page.nextPageToken;
  } while (pageToken && templates.length < maxGroups);

  return { templates, isCut: pageToken !== "" };
}

type TemplateQuery = ReturnType<typeof useTemplates>;
type Counted = NonNullable<TemplateQuery["data"]>;

const trends: { id: Trend; label: string; note: (parts: SplitRange) => string }[] = [
  { id: "", label: "All", note: () => "Most records first; <*> marks a variable" },
  { id: "new", label: "New", note: () => "First seen in this time range, newest first" },
  {
    id: "growing",
    label: "Growing",
    note: ({ split, to }) =>
      `At least twice as frequent in the last ${formatDuration(to - split)} of the range as before`,
  },
];

/** The templates of the matching records. name identifies the search. */
export function Templates({ name, result, range }: { name: string; result: TemplateQuery; range: PageRange }) {
  const requested = useRoute().query.get("trend");
  const trend = trends.find((t) => t.id === requested) ?? trends[0]!;
  const { data } = result;

  const tabs = trends.map(({ id, label }) => ({
    id,
    label: data ? `${label} ${formatCount(data.ids[id].length)}` : label,
    href: withQuery({ trend: id }),
  }));

  return (
    <>
      <Tabs label="Trend" current={trend.id} items={tabs} />
      <Section
        title="Templates"
        flush
        note={data && trend.note(data.parts)}
        actions={<a href={withQuery({ view: "sequences" })}>Sequences</a>}
      >
        <QueryView query={result} rows={10}>
          {(data) => (
            <>
              {data.ids[""].length === 0 && <NoMatches signal="logs" range={range} />}
              {data.ids[""].length > 0 && data.ids[trend.id].length === 0 && (
                <Empty title={`No ${trend.id} templates in this time range`} />
              )}
              {data.ids[trend.id].length > 0 && <TemplateList name={name} data={data} trend={trend.id} />}
              {(data.omitted > 0n || data.omitsNew) && (
                <p class="table-note">
                  The list is cut at {formatCount(maxGroups)} templates
                  {data.omitted > 0n && `, and omits ${pluralize(Number(data.omitted), "record")}`}. To see the others,
                  select a service or a severity.
                </p>
              )}
            </>
          )}
        </QueryView>
      </Section>
    </>
  );
}

function TemplateList({ name, data, trend }: { name: string; data: Counted; trend: Trend }) {
  const all = data.ids[trend];

  const next = async (token: string, signal?: AbortSignal): Promise<ResultPage<LogTemplate>> => {
    const end = Number(token) + pageSize;
    const ids = all.slice(Number(token), end);
    const { templates } = await logs.listTemplates({ ids, pageSize }, { signal });

    const rows = templates.sort((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id));
    return { rows, token: end < all.length ? `${end}` : "" };
  };

  const first = useQuery(`template page ${name} ${trend}`, (signal) => next("0", signal));

  return (
    <QueryView query={first} rows={10}>
      {(page) => (
        <Paged first={page} next={next}>
          {(rows) => <TemplateTable rows={rows} data={data} />}
        </Paged>
      )}
    </QueryView>
  );
}

function TemplateTable({ rows, data: { ids, counts, parts } }: { rows: LogTemplate[]; data: Counted }) {
  const query = useSearchText();
  const countsOf = (t: LogTemplate): TemplateCounts => counts.get(t.id) ?? { earlier: 0, recent: 0 };

  const trend = (t: LogTemplate) => {
    if (ids.new.includes(t.id)) return <span class="figure mark-change">New</span>;
    if (!ids.growing.includes(t.id)) return null;

    const factor = growth(countsOf(t), parts);

    return (
      <span class="figure mark-slow">
        {Number.isFinite(factor) ? `Growing ×${formatShort(+factor.toPrecision(2))}` : "Growing"}
      </span>
    );
  };

  return (
    <Table
      label="Log templates"
      rows={rows}
      id={(t) => t.id}
      href={(t) => href("/logs", { q: narrow(query, `template=${t.id}`) })}
      columns={[
        {
          title: "Template",
          cell: (t) => (
            <>
              <code class="body">{t.template}</code>
              <span class="secondary name">
                <ServiceName id={t.serviceId} />
              </span>
            </>
          ),
        },
        { title: "Severity", width: "92px", hideSmall: true, cell: (t) => <Severity number={t.maxSeverityNumber} /> },
        { title: "Trend", width: "120px", cell: trend },
        {
          title: "Records",
          alignRight: true,
          width: "100px",
          cell: (t) => formatCount(countsOf(t).earlier + countsOf(t).recent),
        },
        {
          title: "First seen",
          alignRight: true,
          width: "136px",
          hideSmall: true,
          cell: (t) => <DateTime ms={millis(t.firstTime)} />,
        },
      ]}
    />
  );
}
