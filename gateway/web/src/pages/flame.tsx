import { useMemo } from "preact/hooks";
import { assembly } from "../api";
import { openWithTenant } from "../auth";
import { FlameGraph } from "../components/flame";
import { Operation } from "../components/operation";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { FlameFormat, type GetFlameGraphResponse } from "../gen/triflow/assembly/v1/assembly_pb";
import { buildFlame, type FlameSource, flameExportUrl, selfTimes } from "../model/flame";
import { pluralize } from "../model/labels";
import { formatCount, formatPercent } from "../model/number";
import { formatDuration } from "../model/time";
import { useQuery } from "../query";

const exportFormats: [FlameFormat, string, string][] = [
  [FlameFormat.PPROF, "pprof", "pb.gz"],
  [FlameFormat.SPEEDSCOPE, "speedscope", "speedscope.json"],
  [FlameFormat.FOLDED, "folded", "folded.txt"],
];

const maxOperations = 25;

/** The flame graph of a trace or a search. name uniquely identifies the request. */
export function FlameView({ source, name }: { source: FlameSource; name: string }) {
  const result = useQuery(`flame ${name}`, (signal) => assembly.getFlameGraph(source, { signal }));

  return (
    <QueryView query={result} rows={10}>
      {(data) => <Graph data={data} source={source} />}
    </QueryView>
  );
}

function Graph({ data, source }: { data: GetFlameGraphResponse; source: FlameSource }) {
  const flame = useMemo(() => buildFlame(data.frames), [data]);
  const totals = useMemo(() => selfTimes(flame), [flame]);
  const single = "traceId" in source;
  if (flame.length === 0)
    return (
      <Section title="Flame graph">
        <Empty title={single ? "All spans have zero duration" : "No matching traces"} />
      </Section>
    );

  return (
    <>
      <Section
        title="Flame graph"
        note={
          single
            ? "Time is divided among concurrent spans"
            : `Newest ${pluralize(data.traces, "trace")}${data.more ? " (limit reached)" : ""}, weighted by adjusted count`
        }
        actions={exportFormats.map(([format, label, extension]) => (
          <a
            key={label}
            href={flameExportUrl(source, format)}
            download={`${single ? source.traceId : "traces"}.${extension}`}
            onClick={openWithTenant}
          >
            {label}
          </a>
        ))}
      >
        <FlameGraph flame={flame} />
      </Section>
      <Section title="Self time" flush note="By operation, excluding child spans; transit is network or queueing time">
        <Table
          label="Self time"
          rows={totals.slice(0, maxOperations)}
          id={(o) => `${o.serviceId} ${o.operation}`}
          columns={[
            {
              title: "Operation",
              cell: (o) => <Operation value={o} />,
            },
            { title: "Spans", alignRight: true, width: "100px", cell: (o) => formatCount(o.spans) },
            { title: "Self time", alignRight: true, width: "120px", cell: (o) => formatDuration(o.self) },
            { title: "Transit", alignRight: true, width: "120px", cell: (o) => formatDuration(o.transit) },
            { title: "Share", alignRight: true, width: "100px", cell: (o) => formatPercent(o.share) },
          ]}
        />
      </Section>
    </>
  );
}
