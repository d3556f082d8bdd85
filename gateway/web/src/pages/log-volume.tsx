import { logs } from "../api";
import { Section } from "../components/page";
import { QueryView } from "../components/states";
import { type Bar, bars, bucketStep } from "../model/histogram";
import { type LogFilters, logRequest, withTimeBounds } from "../model/logs";
import { formatCount } from "../model/number";
import { duration, formatDuration, formatTime } from "../model/time";
import { useQuery } from "../query";
import { withQuery } from "../router";

interface LogVolume {
  from: number;
  to: number;
  step: number;
  bars: Bar[];
}

/** Log volume over time. Clicking a bar narrows the time range. */
export function LogHistogram({ filters }: { filters: LogFilters }) {
  const volume = useQuery(`log counts ${JSON.stringify(filters)}`, async (signal): Promise<LogVolume> => {
    const range = withTimeBounds(filters, Date.now());
    const step = bucketStep(range.to - range.from);
    const found = await logs.aggregateLogs(
      { logs: logRequest(range), groupBy: ["time", "severity"], step: duration(step), maxGroups: 1000 },
      { signal },
    );
    return { from: range.from, to: range.to, step, bars: bars(found.groups) };
  });
  return (
    <Section
      title="Log volume"
      note={volume.data && summarize(volume.data)}
      actions={["service", "severity", "instance"].map((by) => (
        <a key={by} href={withQuery({ by })}>
          By {by}
        </a>
      ))}
    >
      <QueryView query={volume} rows={2}>
        {(found) => <Bars volume={found} />}
      </QueryView>
    </Section>
  );
}

function summarize({ from, to, step, bars }: LogVolume): string {
  const sum = (value: (b: Bar) => number) => bars.reduce((n, b) => n + value(b), 0);
  const [all, errors] = [sum((b) => b.count), sum((b) => b.errors)];
  return `${formatCount(all)} ${all === 1 ? "record" : "records"} in ${formatDuration(to - from)}, errors: ${formatCount(errors)}, interval: ${formatDuration(step)}`;
}

/** Hidden from screen readers: the heading has a summary, and the filters can also set the time range. */
function Bars({ volume: { from, to, step, bars } }: { volume: LogVolume }) {
  const highest = Math.max(...bars.map((b) => b.count), 1);
  const share = (part: number, total: number) => `${(part / total) * 100}%`;
  const start = from - (from % step);
  const length = to - start;
  const iso = (at: number) => new Date(at).toISOString();
  return (
    <div class="histogram" aria-hidden="true">
      <div class="histogram-bars">
        {bars.map((b) => (
          <a
            key={b.time}
            href={withQuery({ from: iso(b.time), to: iso(b.time + step) })}
            tabIndex={-1}
            title={`${formatTime(b.time)}: ${b.count} records, ${b.errors} errors, ${b.warnings} warnings`}
            style={{ left: share(b.time - start, length), width: share(step, length), height: share(b.count, highest) }}
          >
            <span class="is-bad" style={{ height: share(b.errors, b.count) }} />
            <span class="is-warn" style={{ height: share(b.warnings, b.count) }} />
          </a>
        ))}
      </div>
      <p class="muted">
        <span>{formatTime(start)}</span>
        <span>{formatTime(to)}</span>
      </p>
    </div>
  );
}
