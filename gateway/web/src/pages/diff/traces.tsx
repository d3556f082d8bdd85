import { Code, ConnectError } from "@connectrpc/connect";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { assembly } from "../../api";
import { FlameGraph } from "../../components/flame";
import { Fold, Section } from "../../components/page";
import { QueryView } from "../../components/states";
import { type GetFlameGraphResponse, NodeKind } from "../../gen/triflow/assembly/v1/assembly_pb";
import { type Scope, traceQuery } from "../../model/difference";
import { buildFlame } from "../../model/flame";
import { pluralize } from "../../model/labels";
import { type Bounds, requestTimes } from "../../model/range";
import { condition } from "../../model/search";
import { useQuery } from "../../query";
import { setQuery, useRoute } from "../../router";
import { Comparison } from "../compare";
import { spanCondition } from "../service/conditions";

/** Returns the search condition for the spans of a service, or for the calls to a dependency. */
async function fetchServiceCondition(name: string, period: Bounds, signal: AbortSignal): Promise<string> {
  try {
    const found = await assembly.getService({ service: name, ...requestTimes(period) }, { signal });
    if (found.service && found.service.kind !== NodeKind.SERVICE) return spanCondition(found);
  } catch (caught) {
    // A search also accepts a name that is unknown, or that several services have.
    const { code } = ConnectError.from(caught);
    if (code !== Code.NotFound && code !== Code.InvalidArgument) throw caught;
  }

  return condition("service", name);
}

/**
 * Compares the kept traces of a period and its baseline. The URL parameter "section" scrolls to the flame graph
 * ("flame") or opens the attribute comparison ("attributes").
 */
export function TraceDifferences({ scope, period, baseline }: { scope: Scope; period: Bounds; baseline?: Bounds }) {
  const section = useRoute().query.get("section");
  const element = useRef<HTMLDivElement>(null);

  const result = useQuery(`trace differences ${JSON.stringify([scope, period, baseline])}`, async (signal) => {
    const query = traceQuery(scope, scope.service ? await fetchServiceCondition(scope.service, period, signal) : "");
    const traces = { query, ...requestTimes(period) };
    const base = baseline && { query, ...requestTimes(baseline) };
    return { query, graph: await assembly.getFlameGraph({ traces, base }, { signal }) };
  });

  const { data } = result;
  useEffect(() => {
    if (!section || !data) return;

    element.current?.querySelector(section === "attributes" ? ".folds" : ".section")?.scrollIntoView();
    // A later change of the period or scope must not scroll again.
    setQuery({ section: undefined }, "replace");
  }, [section, data]);

  return (
    <div ref={element} class="page-body diff-traces">
      <Section title="Flame graph" note={data && describeTraces(data.graph)}>
        <QueryView query={result} rows={4}>
          {({ graph }) => <Graph graph={graph} />}
        </QueryView>
      </Section>
      {data && data.graph.traces > 0 && baseline && (
        <div class="folds">
          <Fold title="Trace attributes" defaultOpen={section === "attributes"}>
            <Comparison query={data.query} period={period} baseline={baseline} />
          </Fold>
        </div>
      )}
    </div>
  );
}

function describeTraces({ traces, baseTraces, more }: GetFlameGraphResponse): string {
  if (traces === 0) return "";
  return `${pluralize(traces, "trace")} vs. ${pluralize(baseTraces, "baseline trace")}${more ? " (newest only)" : ""}`;
}

function Graph({ graph }: { graph: GetFlameGraphResponse }) {
  const isDifferential = graph.baseTraces > 0;
  const flame = useMemo(() => buildFlame(graph.frames, { isDifferential }), [graph]);
  if (flame.length === 0) return <p class="muted">No kept traces match this period and scope.</p>;

  return (
    <>
      <FlameGraph flame={flame} />
      {isDifferential && (
        <p class="legend">
          Width is the time in the period. Red frames take more time than in the same number of baseline traces, and
          blue frames take less.
        </p>
      )}
    </>
  );
}
