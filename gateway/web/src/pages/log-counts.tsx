import { logs } from "../api";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";
import { formatCount, formatPercent } from "../model/number";
import { searchTimes } from "../model/range";
import { attributeCondition, condition, narrow } from "../model/search";
import { serviceLabel } from "../model/service";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { withQuery } from "../router";
import { useSearchText } from "./search";

const maxGroups = 10;

/** The most frequent values of a log field, each linked to its records. */
export function LogCounts({ by, query, range }: { by: string; query: string; range: PageRange }) {
  const found = useQuery(`log values ${by} ${query} ${range.key}`, (signal) =>
    logs.aggregateLogs(
      {
        logs: { query, ...searchTimes(range, Date.now()) },
        groupBy: [by === "service" ? "service_id" : by],
        maxGroups,
      },
      { signal },
    ),
  );

  return (
    <Section
      title={`By ${by}`}
      flush
      note={found.data && found.data.other > 0n && `${formatCount(found.data.other)} records have other values`}
      actions={<a href={withQuery({ by: undefined })}>Close</a>}
    >
      <QueryView query={found} rows={4}>
        {({ groups, other }) =>
          groups.length === 0 ? (
            <Empty title="No matching logs" />
          ) : (
            <Values by={by} rows={groups} all={groups.reduce((n, g) => n + g.count, other)} />
          )
        }
      </QueryView>
    </Section>
  );
}

function Values({ by, rows, all }: { by: string; rows: LogGroup[]; all: bigint }) {
  const query = useSearchText();
  const value = (g: LogGroup) => g.values[0]!;

  const cell = (g: LogGroup) => {
    const added = groupCondition(by, value(g));
    if (!value(g)) return <span class="muted">none</span>;

    return added ? (
      <a href={withQuery({ q: narrow(query, added) })}>{by === "service" ? serviceLabel(value(g)) : value(g)}</a>
    ) : (
      value(g)
    );
  };

  return (
    <Table
      label="Values"
      rows={rows}
      id={value}
      columns={[
        { title: "Value", cell },
        { title: "Records", alignRight: true, width: "110px", cell: (g) => formatCount(g.count) },
        { title: "Share", alignRight: true, width: "90px", cell: (g) => formatPercent(Number(g.count) / Number(all)) },
      ]}
    />
  );
}

/** Returns the condition that selects a group, or undefined if the field is not searchable. */
function groupCondition(by: string, value: string): string | undefined {
  const [, attribute] = /^(?:record|resource|scope)\.(.+)$/.exec(by) ?? [];
  if (attribute) return attributeCondition(attribute, value);
  return ["service", "severity", "template"].includes(by) ? condition(by, value) : undefined;
}
