import { useMemo } from "preact/hooks";
import { assembly } from "../api";
import { FlameFormat, type GetFlameGraphResponse } from "../gen/triflow/assembly/v1/assembly_pb";
import { useLoad } from "../load";
import { buildFlame, type FlameOf, flameFile, ownTimes } from "../model/flame";
import { formatCount, formatShare } from "../model/number";
import { formatDuration } from "../model/time";
import { count } from "../model/words";
import { FlameGraph } from "../parts/flame";
import { Operation } from "../parts/operation";
import { Section } from "../parts/page";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { follow } from "../token";

const files: [FlameFormat, string, string][] = [
  [FlameFormat.PPROF, "pprof", "pb.gz"],
  [FlameFormat.SPEEDSCOPE, "speedscope", "speedscope.json"],
  [FlameFormat.FOLDED, "folded", "folded.txt"],
];
const operations = 25;

/** The flame graph of a trace or a search. name uniquely identifies the request. */
export function FlamePart({ of, name }: { of: FlameOf; name: string }) {
  const loaded = useLoad(`flame ${name}`, (signal) => assembly.getFlameGraph(of, { signal }));
  return (
    <Show of={loaded} rows={10}>
      {(data) => <Graph data={data} of={of} />}
    </Show>
  );
}

function Graph({ data, of }: { data: GetFlameGraphResponse; of: FlameOf }) {
  const flame = useMemo(() => buildFlame(data.frames), [data]);
  const own = useMemo(() => ownTimes(flame), [flame]);
  const single = "traceId" in of;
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
            : `Newest ${count(data.traces, "trace")}${data.more ? " (limit reached)" : ""}, weighted by adjusted count`
        }
        actions={files.map(([format, label, ending]) => (
          <a
            key={label}
            href={flameFile(of, format)}
            download={`${single ? of.traceId : "traces"}.${ending}`}
            onClick={follow}
          >
            {label}
          </a>
        ))}
      >
        <FlameGraph flame={flame} />
      </Section>
      <Section title="Self time" flush note="By operation, excluding child spans">
        <Table
          label="Self time"
          rows={own.slice(0, operations)}
          id={(o) => `${o.service} ${o.operation}`}
          columns={[
            {
              title: "Operation",
              cell: (o) => <Operation of={o} />,
            },
            { title: "Spans", right: true, width: "100px", cell: (o) => formatCount(o.spans) },
            { title: "Self time", right: true, width: "120px", cell: (o) => formatDuration(o.self) },
            { title: "Share", right: true, width: "100px", cell: (o) => formatShare(o.share) },
          ]}
        />
      </Section>
    </>
  );
}
