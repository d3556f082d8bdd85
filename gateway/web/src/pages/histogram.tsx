import { logs } from "../api";
import { useLoad } from "../load";
import { type Bar, bars, stepFor } from "../model/histogram";
import { bounded, type LogFilters, logRequest } from "../model/logs";
import { formatCount } from "../model/number";
import { duration, formatClock, formatDuration } from "../model/time";
import { Section } from "../parts/page";
import { Show } from "../parts/states";
import { withQuery } from "../router";

interface Counted {
  from: number;
  to: number;
  step: number;
  bars: Bar[];
}

/** Log volume over time. Clicking a bar narrows the time range. */
export function LogHistogram({ of }: { of: LogFilters }) {
  const counted = useLoad(`log counts ${JSON.stringify(of)}`, async (signal): Promise<Counted> => {
    const asked = bounded(of, Date.now());
    const step = stepFor(asked.to - asked.from);
    const found = await logs.aggregateLogs(
      { logs: logRequest(asked), groupBy: ["time", "severity"], step: duration(step), maxGroups: 1000 },
      { signal },
    );
    return { from: asked.from, to: asked.to, step, bars: bars(found.groups) };
  });
  return (
    <Section
      title="Log volume"
      note={counted.data && gist(counted.data)}
      actions={["service", "severity", "tenant"].map((by) => (
        <a key={by} href={withQuery({ by })}>
          By {by}
        </a>
      ))}
    >
      <Show of={counted} rows={2}>
        {(found) => <Bars of={found} />}
      </Show>
    </Section>
  );
}

function gist({ from, to, step, bars }: Counted): string {
  const sum = (of: (b: Bar) => number) => bars.reduce((n, b) => n + of(b), 0);
  const [all, errors] = [sum((b) => b.count), sum((b) => b.errors)];
  return `${formatCount(all)} ${all === 1 ? "record" : "records"} in ${formatDuration(to - from)}, errors: ${formatCount(errors)}, interval: ${formatDuration(step)}`;
}

/** Hidden from screen readers: the heading has a summary, and the filters can also set the time range. */
function Bars({ of: { from, to, step, bars } }: { of: Counted }) {
  const highest = Math.max(...bars.map((b) => b.count), 1);
  const share = (part: number, whole: number) => `${(part / whole) * 100}%`;
  const start = from - (from % step);
  const length = to - start;
  const iso = (at: number) => new Date(at).toISOString();
  return (
    <div class="histogram" aria-hidden="true">
      <div class="histogram-bars">
        {bars.map((b) => (
          <a
            key={b.at}
            href={withQuery({ from: iso(b.at), to: iso(b.at + step) })}
            tabIndex={-1}
            title={`${formatClock(b.at)}: ${b.count} records, ${b.errors} errors, ${b.warnings} warnings`}
            style={{ left: share(b.at - start, length), width: share(step, length), height: share(b.count, highest) }}
          >
            <span class="is-bad" style={{ height: share(b.errors, b.count) }} />
            <span class="is-warn" style={{ height: share(b.warnings, b.count) }} />
          </a>
        ))}
      </div>
      <p class="dim">
        <span>{formatClock(start)}</span>
        <span>{formatClock(to)}</span>
      </p>
    </div>
  );
}
