import { logs } from "../api";
import { DateTime, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Severity } from "../components/status";
import { Table } from "../components/table";
import { type LogMatch, MatchMethod } from "../gen/triflow/logs/v1/logs_pb";
import { logText } from "../model/log";
import { formatPercent } from "../model/number";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { useRoute, withQuery } from "../router";
import { RecordDetail } from "./log-record";

const methodLabels: Record<MatchMethod, string> = {
  [MatchMethod.UNSPECIFIED]: "",
  [MatchMethod.TRACE_ID]: "Trace ID",
  [MatchMethod.TRACE_ID_IN_TEXT]: "Trace ID in text",
  [MatchMethod.INSTANCE_AND_TIME]: "Instance and time",
  [MatchMethod.SERVICE_AND_TIME]: "Service and time",
  [MatchMethod.KEYWORDS]: "Keywords",
};

/** The log records of a trace, with the method and confidence of each match. */
export function TraceLogs({ id, intervalMillis }: { id: string; intervalMillis: number | undefined }) {
  const found = useQuery(`logs of ${id}`, (signal) => logs.getTraceLogs({ traceId: id }, { signal }), {
    intervalMillis,
  });

  return (
    <Section title="Trace logs" flush note={found.data?.warnings.join(" ") || "Oldest first"}>
      <QueryView query={found} rows={3}>
        {(data) =>
          data.matches.length === 0 ? <Empty title="No logs for this trace" /> : <MatchTable matches={data.matches} />
        }
      </QueryView>
    </Section>
  );
}

function MatchTable({ matches }: { matches: LogMatch[] }) {
  const expandedId = useRoute().query.get("show");

  return (
    <Table
      label="Log records"
      rows={matches.flatMap((match) => (match.log ? [{ ...match.log, match }] : []))}
      id={(r) => r.id}
      href={(r) => withQuery({ show: r.id === expandedId ? undefined : r.id })}
      renderDetails={(r) => r.id === expandedId && <RecordDetail id={r.id} />}
      columns={[
        { title: "Time", width: "136px", cell: (r) => <DateTime ms={millis(r.time)} /> },
        { title: "Severity", width: "92px", cell: (r) => <Severity number={r.severityNumber} /> },
        {
          title: "Service",
          width: "130px",
          cell: (r) => (
            <span class="name" title={serviceLabel(r.serviceId)}>
              {r.service}
            </span>
          ),
        },
        { title: "Body", isText: true, cell: (r) => <span class="body">{logText(r)}</span> },
        {
          title: "Span",
          width: "100px",
          hideSmall: true,
          cell: ({ match }) =>
            match.spanId && (
              <a href={withQuery({ span: match.spanId })}>
                <code>{match.spanId.slice(0, 8)}</code>
              </a>
            ),
        },
        {
          title: "Matched by",
          width: "150px",
          hideSmall: true,
          cell: ({ match }) => <span title={match.keywords.join(", ")}>{methodLabels[match.method]}</span>,
        },
        {
          title: "Confidence",
          width: "90px",
          alignRight: true,
          hideSmall: true,
          cell: (r) => formatPercent(r.match.confidence),
        },
      ]}
    />
  );
}
