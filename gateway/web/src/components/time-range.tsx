import { useState } from "preact/hooks";
import { useKeys } from "../keys";
import {
  allTime,
  editableTime,
  parseTime,
  presets,
  rangeError,
  rangeLabel,
  shift,
  type TimeRange,
  zoomOut,
} from "../model/range";
import { type PageRange, setTimeRange } from "../range";
import { Dialog } from "./dialog";
import { Icon, type IconName } from "./icons";

/** Shows and changes the shared time range. */
export function TimeRangePicker({ range }: { range: PageRange }) {
  const [open, setOpen] = useState(false);
  useKeys({ t: () => setOpen(true) });
  const unbounded = range.from === allTime.from;

  const button = (label: string, icon: IconName, next: () => TimeRange | undefined, disabled = unbounded) => (
    <button
      type="button"
      class="icon-button"
      aria-label={label}
      title={label}
      disabled={disabled}
      onClick={() => setTimeRange(next())}
    >
      <Icon name={icon} />
    </button>
  );

  return (
    <div class="range-picker">
      {range.error && (
        <span role="alert" class="tone-bad">
          Invalid time range in the URL: {range.error}
        </span>
      )}
      {range.moved && <span class="range-note">No newer telemetry</span>}
      {button("Earlier", "back", () => shift(range, -0.5, Date.now()))}
      <button
        type="button"
        class={range.to === "now" ? "button" : "button is-absolute"}
        title="Change the time range (t)"
        onClick={() => setOpen(true)}
      >
        <Icon name="clock" />
        <span class="sr-only">Time range: </span>
        {rangeLabel(range)}
      </button>
      {button("Later", "chevron", () => shift(range, 0.5, Date.now()), unbounded || range.to === "now")}
      {button("Zoom out", "zoomOut", () => zoomOut(range, Date.now()))}
      {range.selected && button("Reset the time range", "close", () => undefined, false)}
      {open && <RangeDialog range={range} onClose={() => setOpen(false)} />}
    </div>
  );
}

function RangeDialog({ range, onClose }: { range: TimeRange; onClose: () => void }) {
  const [draft, setDraft] = useState({ from: editableTime(range.from), to: editableTime(range.to) });
  const [error, setError] = useState("");

  const select = (next: TimeRange) => {
    setTimeRange(next);
    onClose();
  };

  const submit = (e: Event) => {
    e.preventDefault();
    const entered = { from: draft.from.trim(), to: draft.to.trim() };
    const problem = rangeError(entered, Date.now());
    // A URL must mean the same in every time zone.
    const portable = (text: string) => (/^\d{4}-/.test(text) ? new Date(parseTime(text, 0)).toISOString() : text);
    if (problem) setError(problem);
    else select({ from: portable(entered.from), to: portable(entered.to) });
  };

  const field = (label: string, name: keyof TimeRange) => (
    <label class="field">
      {label}
      <input
        value={draft[name]}
        spellcheck={false}
        onInput={(e) => setDraft({ ...draft, [name]: e.currentTarget.value })}
      />
    </label>
  );

  return (
    <Dialog title="Time range" onClose={onClose}>
      <div class="range-dialog">
        <form class="form-stack" onSubmit={submit}>
          {field("From", "from")}
          {field("To", "to")}
          <p class="muted">
            Enter <code>now-6h</code> or a time such as <code>{editableTime(`${Date.now()}`).slice(0, 16)}</code> (
            {Intl.DateTimeFormat().resolvedOptions().timeZone}).
          </p>
          {error && (
            <p role="alert" class="tone-bad">
              {error}
            </p>
          )}
          <button type="submit" class="button is-primary">
            Apply
          </button>
        </form>
        <div class="range-presets">
          {presets.map((preset) => (
            <button
              key={preset.from}
              type="button"
              aria-pressed={preset.from === range.from && preset.to === range.to}
              onClick={() => select(preset)}
            >
              {rangeLabel(preset)}
            </button>
          ))}
        </div>
      </div>
    </Dialog>
  );
}

/** For an empty state: offers to remove the time bounds, if there are any. */
export function SearchAllTime({ range }: { range: TimeRange }) {
  if (range.from === allTime.from && range.to === allTime.to) return null;

  return (
    <p>
      <button type="button" class="button" onClick={() => setTimeRange(allTime)}>
        Search all time
      </button>
    </p>
  );
}
