import type { MessageInitShape } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { transport } from "../api";
import { QueryView } from "../components/states";
import type { SearchTracesRequestSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { type AggregateGroup, AggregateUnit, StoreService } from "../gen/triflow/assembly/v1/store_pb";
import { countBy, emptyValue, firstValue } from "../model/facets";
import { formatCount } from "../model/number";
import { condition } from "../model/search";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { type AttributeCounter, AttributeFacets, Facet } from "./facets";

export const traceStore = createClient(StoreService, transport);

export type TraceSearch = MessageInitShape<typeof SearchTracesRequestSchema>;

const kept = (group: AggregateGroup) => group.kept;

/** Counts the kept traces of a search by outcome and root. An empty key disables it. */
export function useTraceCounts(key: string, traces: TraceSearch) {
  return useQuery(key && `trace counts ${key}`, async (signal) => {
    const { groups, other } = await traceStore.aggregateTraces(
      { traces, unit: AggregateUnit.TRACES, groupBy: ["status", "service", "operation"], maxGroups: 10_000 },
      { signal },
    );

    const omitted = other?.kept ?? 0n;
    return { groups, omitted, total: Number(groups.reduce((sum, g) => sum + g.kept, omitted)) };
  });
}

/** The facets of a trace search. name identifies the search. */
export function TraceFacets({
  name,
  search,
  counts,
  range,
}: {
  name: string;
  search: TraceSearch;
  counts: ReturnType<typeof useTraceCounts>;
  range: PageRange;
}) {
  // A search matches an attribute on any span, so its facet counts spans.
  const countAttribute: AttributeCounter = async (key, signal) => {
    const groupBy = [`span.${key}`, `resource.${key}`, `event.${key}`];

    const { groups, other } = await traceStore.aggregateTraces(
      { traces: search, groupBy, maxGroups: 200, emptyValue },
      { signal },
    );

    return { values: countBy(groups, firstValue, kept), other: other?.kept ?? 0n };
  };

  return (
    <>
      <QueryView query={counts} rows={8}>
        {({ groups, omitted }) => (
          <>
            <Facet
              title="Outcome"
              values={countBy(groups, (g) => (g.values[0] === "error" ? "error" : "ok"), kept)}
              // Unlike status=error, these conditions do not combine with the others into one on a single span.
              conditionOf={(status) => (status === "error" ? "{ status = error }" : "NOT { status = error }")}
              labelOf={(status) => (status === "error" ? "With errors" : "Without errors")}
              isFailure={(status) => status === "error"}
            />
            <Facet
              title="Root service"
              values={countBy(groups, (g) => g.values[1] || undefined, kept)}
              conditionOf={(service) => condition("root.service", service)}
            />
            <Facet
              title="Root operation"
              values={countBy(groups, (g) => g.values[2], kept)}
              conditionOf={(operation) => condition("root.operation", operation)}
              note={omitted > 0n && `The counts omit ${formatCount(omitted)} traces of rare operations`}
            />
          </>
        )}
      </QueryView>
      <AttributeFacets signal="traces" name={name} range={range} count={countAttribute} />
    </>
  );
}
