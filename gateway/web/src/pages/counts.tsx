import { logs } from "../api";
import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";
import { useLoad } from "../load";
import { bounded, type LogFilters, logRequest } from "../model/logs";
import { formatCount, formatShare } from "../model/number";
import { withAttribute } from "../model/search";
import { Section } from "../parts/page";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { withQuery } from "../router";

const most = 10;

/** The most frequent values of a log field, each linked to its records. */
export function LogCounts({ by, of }: { by: string; of: LogFilters }) {
  const found = useLoad(`log values ${by} ${JSON.stringify(of)}`, (signal) =>
    logs.aggregateLogs({ logs: logRequest(bounded(of, Date.now())), groupBy: [by], maxGroups: most }, { signal }),
  );
  return (
    <Section
      title={`By ${by}`}
      flush
      note={found.data && found.data.other > 0n && `${formatCount(found.data.other)} records have other values`}
      actions={<a href={withQuery({ by: undefined })}>Close</a>}
    >
      <Show of={found} rows={4}>
        {({ groups, other }) =>
          groups.length === 0 ? (
            <Empty title="No matching logs" />
          ) : (
            <Values by={by} rows={groups} all={groups.reduce((n, g) => n + g.count, other)} />
          )
        }
      </Show>
    </Section>
  );
}

function Values({ by, rows, all }: { by: string; rows: LogGroup[]; all: bigint }) {
  const value = (g: LogGroup) => g.values[0]!;
  const cell = (g: LogGroup) => {
    const to = filter(by, value(g));
    if (!value(g)) return <span class="dim">none</span>;
    return to ? <a href={withQuery(to)}>{value(g)}</a> : value(g);
  };
  return (
    <Table
      label="Values"
      rows={rows}
      id={value}
      columns={[
        { title: "Value", cell },
        { title: "Records", right: true, width: "110px", cell: (g) => formatCount(g.count) },
        { title: "Share", right: true, width: "90px", cell: (g) => formatShare(Number(g.count) / Number(all)) },
      ]}
    />
  );
}

/** Returns the query parameters that select a group, or undefined if the field is not filterable. */
function filter(by: string, value: string): Record<string, string> | undefined {
  const [, attribute] = /^(?:record|resource|scope)\.(.+)$/.exec(by) ?? [];
  const asked = new URLSearchParams(location.search).get("attribute") ?? "";
  if (attribute) return { attribute: withAttribute(asked, attribute, value) };
  return ["service", "tenant", "template"].includes(by) ? { [by]: value } : undefined;
}
