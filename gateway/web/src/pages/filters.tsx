import { Tabs } from "../components/page";
import { parseRange, type StatsRange, windows } from "../model/range";
import { serviceHref } from "../model/service";
import { formatTimestamp } from "../model/time";
import { href, setQuery, useRoute, withQuery } from "../router";

/** Returns the time range of statistics from the URL. */
export function useRange(defaultPreset = "1m"): StatsRange {
  return parseRange(useRoute().query, defaultPreset);
}

/** Returns a function that links to a service and keeps the time range. */
export function useServiceHref(): (id: string) => string {
  const { params } = useRange();
  return (id) => href(serviceHref(id), params);
}

/** Selects a preset or an absolute time range for useRange. */
export function RangePicker({ defaultPreset = "1m" }: { defaultPreset?: string }) {
  const range = useRange(defaultPreset);
  const now = Date.now();
  const from = new Date(now - 3_600_000).toISOString();
  const items = [...windows.keys()].map((id) => ({
    id,
    label: id,
    href: withQuery({ window: id === defaultPreset ? undefined : id, from: undefined, to: undefined }),
  }));
  const custom = {
    id: "",
    label: "Custom",
    href: withQuery(range.preset ? { from, to: new Date(now).toISOString() } : {}),
  };
  return (
    <div class="range-picker">
      {!Number.isNaN(range.from) && <TimeInput label="From" param="from" ms={range.from} />}
      {!Number.isNaN(range.to) && <TimeInput label="To" param="to" ms={range.to} />}
      <Tabs label="Time range" current={range.preset} items={[...items, custom]} />
    </div>
  );
}

function TimeInput({ label, param, ms }: { label: string; param: string; ms: number }) {
  return (
    <label class="field">
      <span class="sr-only">{label}</span>
      <input
        type="datetime-local"
        value={formatTimestamp(ms).slice(0, 16).replace(" ", "T")}
        onChange={(e) => {
          const time = Date.parse(e.currentTarget.value);
          if (!Number.isNaN(time)) setQuery({ [param]: new Date(time).toISOString() }, "replace");
        }}
      />
    </label>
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
