import { logs } from "../api";
import { Chart } from "../components/chart";
import { Section } from "../components/page";
import { QueryView } from "../components/states";
import { fitToData } from "../latest";
import { searchScope } from "../model/difference";
import { type Bar, bars } from "../model/histogram";
import { formatCount } from "../model/number";
import { type Bounds, fitStart, isFitted, searchTimes, stepOf } from "../model/range";
import { serviceCondition } from "../model/search";
import { duration, formatDuration } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";

interface LogVolume {
  bounds: Bounds;
  step: number;
  bars: Bar[];
}

const maxBars = 90;
/** The limit of the API. */
const maxStepMillis = 86_400_000;

/** The number of matching records over time. It reloads when revision changes. */
export function LogHistogram({ query, range, revision }: { query: string; range: PageRange; revision: number }) {
  const volume = useQuery(`log volume ${query} ${range.key} ${revision}`, async (signal): Promise<LogVolume> => {
    const now = Date.now();
    const bounds = await fitToData("logs", range, now, signal);
    const step = Math.min(maxStepMillis, stepOf(bounds, maxBars));

    const found = await logs.aggregateLogs(
      {
        logs: { query, ...searchTimes(range, now) },
        groupBy: ["time", "severity"],
        step: duration(step),
        maxGroups: 10_000,
      },
      { signal },
    );

    const all = bars(found.groups);
    return { bounds: isFitted(range) ? fitStart(bounds, all[0]?.time) : bounds, step, bars: all };
  });

  if (volume.data?.bars.length === 0) return null;

  return (
    <Section title="Log volume" note={volume.data && summarize(volume.data)}>
      <QueryView query={volume} rows={2}>
        {({ bounds, step, bars }) => {
          const line = (label: string, color: string, value: (b: Bar) => number) => ({
            label,
            color,
            samples: { times: Float64Array.from(bars, (b) => b.time), values: Float64Array.from(bars, value) },
          });

          return (
            <div class="chart-short">
              <Chart
                label="the log volume"
                lines={[
                  line("all records", "--line-strong", (b) => b.count),
                  line("warnings and errors", "--warn", (b) => b.warnings + b.errors),
                  line("errors", "--bad", (b) => b.errors),
                ]}
                format={(value) => (Number.isInteger(value) ? formatCount(value) : "")}
                bounds={bounds}
                barMillis={step}
                scope={searchScope(query)}
                related={{ traces: serviceCondition(query) }}
              />
            </div>
          );
        }}
      </QueryView>
    </Section>
  );
}

function summarize({ step, bars }: LogVolume): string {
  const sum = (value: (b: Bar) => number) => bars.reduce((n, b) => n + value(b), 0);
  const [all, errors] = [sum((b) => b.count), sum((b) => b.errors)];
  return `${formatCount(all)} ${all === 1 ? "record" : "records"}, errors: ${formatCount(errors)}, interval: ${formatDuration(step)}`;
}
