import { logs } from "../api";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";
import { type LogFilters, logRequest, withTimeBounds } from "../model/logs";
import { formatCount, formatPercent } from "../model/number";
import { withAttribute } from "../model/search";
import { useQuery } from "../query";
import { withQuery } from "../router";

const maxGroups = 10;

/** The most frequent values of a log field, each linked to its records. */
export function LogCounts({ by, filters }: { by: string; filters: LogFilters }) {
  const found = useQuery(`log values ${by} ${JSON.stringify(filters)}`, (signal) =>
    logs.aggregateLogs(
      {
        logs: logRequest(withTimeBounds(filters, Date.now())),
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
  const value = (g: LogGroup) => g.values[0]!;
  const cell = (g: LogGroup) => {
    const to = filter(by, value(g));
    if (!value(g)) return <span class="muted">none</span>;
    return to ? <a href={withQuery(to)}>{value(g)}</a> : value(g);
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

/** Returns the query parameters that select a group, or undefined if the field is not filterable. */
function filter(by: string, value: string): Record<string, string> | undefined {
  const [, attribute] = /^(?:record|resource|scope)\.(.+)$/.exec(by) ?? [];
  const current = new URLSearchParams(location.search).get("attribute") ?? "";
  if (attribute) return { attribute: withAttribute(current, attribute, value) };
  return ["service", "template"].includes(by) ? { [by]: value } : undefined;
}
