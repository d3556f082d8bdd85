import { Tabs } from "../components/page";
import { formatTimestamp } from "../model/time";
import { setQuery, useRoute, withQuery } from "../router";

const windows: [string, number][] = [
  ["1m", 60_000],
  ["5m", 5 * 60_000],
  ["15m", 15 * 60_000],
  ["1h", 3_600_000],
];

/** Returns the statistics window from the URL, in milliseconds. */
export function useWindow(): number {
  const selected = useRoute().query.get("window");
  return windows.find(([id]) => id === selected)?.[1] ?? 60_000;
}

export function WindowPicker() {
  const selected = useRoute().query.get("window") ?? "1m";
  return (
    <Tabs
      label="Time range"
      current={selected}
      items={windows.map(([id]) => ({ id, label: id, href: withQuery({ window: id === "1m" ? undefined : id }) }))}
    />
  );
}

/** A removable chip for an active filter. */
export function FilterChip({ name, value, query }: { name: string; value: string; query: string }) {
  return (
    <button type="button" class="chip" onClick={() => setQuery({ [query]: undefined })} title={`Remove ${name} filter`}>
      <span class="muted">{name}</span> {value} <span aria-hidden="true">×</span>
      <span class="sr-only">, remove</span>
    </button>
  );
}

const presets: [string, number][] = [
  ["5m", 5 * 60_000],
  ["1h", 3_600_000],
  ["24h", 24 * 3_600_000],
];

/** Time range presets, with chips for the active bounds. */
export function TimeRangePicker({ label }: { label: string }) {
  const { query } = useRoute();
  return (
    <>
      <fieldset class="time-range" aria-label={label}>
        {presets.map(([name, ms]) => (
          <button
            key={name}
            type="button"
            class="button"
            onClick={() => setQuery({ from: new Date(Date.now() - ms).toISOString(), to: undefined })}
          >
            {name}
          </button>
        ))}
      </fieldset>
      {["from", "to"].map((bound) => {
        const text = query.get(bound);
        return text && <FilterChip key={bound} name={bound} value={formatBound(text)} query={bound} />;
      })}
    </>
  );
}

function formatBound(text: string): string {
  const ms = Date.parse(text);
  return Number.isFinite(ms) ? formatTimestamp(ms).slice(0, 19) : text;
}
