import { createClient } from "@connectrpc/connect";
import { transport } from "../api";
import { Chart } from "../components/chart";
import { QueryView } from "../components/states";
import { type AggregateGroup, AggregateUnit, StoreService } from "../gen/triflow/assembly/v1/store_pb";
import { searchScope } from "../model/difference";
import { resolve, searchTimes, stepOf } from "../model/range";
import type { Line } from "../model/series";
import { duration, durationMillis, formatDuration } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { useSearchText } from "./search";

const store = createClient(StoreService, transport);

const maxSteps = 120;
/** The limit of the API. */
const maxStepMillis = 86_400_000;

/** Plots the durations of the kept traces that match the search, over the whole time range. */
export function TraceDurations({ range }: { range: PageRange }) {
  const query = useSearchText();

  const result = useQuery(`trace durations ${query} ${range.key}`, async (signal) => {
    const now = Date.now();
    const { from, to } = resolve(range, now);
    const step = Math.min(maxStepMillis, stepOf({ from, to }, maxSteps));

    const { groups } = await store.aggregateTraces(
      {
        traces: { query, ...searchTimes(range, now) },
        unit: AggregateUnit.TRACES,
        groupBy: ["time", "status"],
        step: duration(step),
        maxGroups: 10_000,
      },
      { signal },
    );

    const bounds = { from: from || (groups[0] ? startOf(groups[0]) : to - step), to };
    return { bounds, step, lines: toLines(groups, step, bounds.from, to) };
  });

  return (
    <figure class="trace-durations chart-short">
      <QueryView query={result} rows={2}>
        {({ bounds, step, lines }) => (
          <>
            <figcaption class="section-note">
              The longest kept trace of every {formatDuration(step)}, with errors (red) and without.
            </figcaption>
            <Chart
              label="Trace durations"
              lines={lines}
              format={formatDuration}
              bounds={bounds}
              scope={searchScope(query)}
              related={{}}
            />
          </>
        )}
      </QueryView>
    </figure>
  );
}

const startOf = (group: AggregateGroup) => Date.parse(group.values[0] ?? "");

/** Returns a dot in the middle of each step, but within from and to. groups must be in time order. */
function toLines(groups: AggregateGroup[], step: number, from: number, to: number): Line[] {
  const succeeded = new Map<number, number>();
  const failed = new Map<number, number>();

  for (const group of groups) {
    const longest = group.values[1] === "error" ? failed : succeeded;
    const time = (Math.max(from, startOf(group)) + Math.min(to, startOf(group) + step)) / 2;
    longest.set(time, Math.max(longest.get(time) ?? 0, durationMillis(group.max)));
  }

  const line = (label: string, color: string, longest: Map<number, number>) => ({
    samples: { times: Float64Array.from(longest.keys()), values: Float64Array.from(longest.values()) },
    label,
    color,
    dots: true,
  });

  return [line("no errors", "--accent", succeeded), line("with errors", "--bad", failed)];
}
