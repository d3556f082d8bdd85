import { HeatMap } from "../components/chart";
import { Section } from "../components/page";
import { QueryView } from "../components/states";
import { AggregateUnit } from "../gen/triflow/assembly/v1/store_pb";
import { fitToData } from "../latest";
import { formatRegion, millisAt, type Region, slowest, toGrid } from "../model/heat-map";
import { pluralize } from "../model/labels";
import { formatPercent } from "../model/number";
import { absolute, fitStart, isFitted, searchTimes, stepOf } from "../model/range";
import { duration, formatDuration, formatTime } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { setQuery, withQuery } from "../router";
import { traceStore } from "./trace-facets";

/** With four buckets for each doubling, the cells of this many steps fit into one response. */
const maxSteps = 90;
const maxGroups = 10_000;
/** The limit of the API. */
const maxStepMillis = 86_400_000;

/** Loads the heat map of the kept traces that match a query. An empty key disables it. */
export function useHeatMap(key: string, query: string, range: PageRange) {
  return useQuery(key && `heat map ${key}`, async (signal) => {
    const now = Date.now();
    const whole = await fitToData("traces", range, now, signal);
    const step = Math.min(maxStepMillis, stepOf(whole, maxSteps));

    const { groups, other } = await traceStore.aggregateTraces(
      {
        traces: { query, ...searchTimes(range, now) },
        unit: AggregateUnit.TRACES,
        groupBy: ["time", "duration"],
        step: duration(step),
        maxGroups,
      },
      { signal },
    );

    const grid = toGrid(groups, step);
    const bounds = isFitted(range) ? fitStart(whole, grid.cells[0]?.time) : whole;
    return { grid, bounds, omitted: Number(other?.kept ?? 0) };
  });
}

export type HeatMapQuery = ReturnType<typeof useHeatMap>;

const selection = (region: Region) => ({ region: formatRegion(region), view: "compare" });

/** The durations of the matching traces over time. Selecting a region opens its comparison with the rest. */
export function TraceHeatMap({ result, region }: { result: HeatMapQuery; region: Region | undefined }) {
  const { data } = result;
  if (data?.grid.cells.length === 0) return null;

  const omitted = data?.omitted ? `; ${pluralize(data.omitted, "trace")} in the smallest cells are not drawn` : "";
  const slow = data && slowest(data.grid, 0.05);

  return (
    <Section
      title="Durations"
      note={data && `per ${formatDuration(data.grid.step)}${omitted}`}
      actions={
        slow && (
          <a class="text-action" href={withQuery(selection(slow.region))}>
            Select the slowest {formatPercent(slow.share)}
          </a>
        )
      }
    >
      <div class="heat-map-space">
        <QueryView query={result} rows={7}>
          {({ grid, bounds }) => (
            <HeatMap grid={grid} bounds={bounds} selected={region} onSelect={(r) => setQuery(selection(r))} />
          )}
        </QueryView>
      </div>
      {region && <RegionBar region={region} />}
    </Section>
  );
}

function RegionBar({ region: { times, levels } }: { region: Region }) {
  const cleared = { region: undefined, view: undefined };

  return (
    <p class="region-bar">
      <span>
        <strong>Selected:</strong> {formatTime(times.from)} to {formatTime(times.to)},{" "}
        {formatDuration(millisAt(levels.from))} to {formatDuration(millisAt(levels.to))}
      </span>
      <a class="text-action" href={withQuery({ ...cleared, ...absolute(times) })}>
        Zoom to this time
      </a>
      <a class="text-action" href={withQuery(cleared)}>
        Clear the selection
      </a>
    </p>
  );
}
