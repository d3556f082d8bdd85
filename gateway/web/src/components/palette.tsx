import * as combobox from "@zag-js/combobox";
import { normalizeProps, useMachine } from "@zag-js/preact";
import { useEffect, useId, useMemo, useRef, useState } from "preact/hooks";
import { assembly, diagnosis } from "../api";
import { IncidentState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Command, isShortTraceId, rankCommands, traceIdIn } from "../model/palette";
import { parseServiceId, serviceHref, serviceQualifiers } from "../model/service";
import { formatDay, formatTime, millis } from "../model/time";
import { impactOf, viewOf } from "../model/view";
import { places } from "../navigation";
import { useQuery } from "../query";
import { href, navigate } from "../router";
import { Dialog } from "./dialog";
import { useResolvedName } from "./entity-picker";
import "./palette.css";

const maxShown = 40;
const maxIncidents = 200;

const pages: Command[] = [
  ...places.flatMap((place) =>
    place.pages.map(({ path, label }, i) => ({
      href: path,
      label: i === 0 ? place.label : label,
      detail: i === 0 ? (label === place.label ? "" : label) : place.label,
      kind: "Page",
    })),
  ),
  { href: "/logs?view=templates", label: "Log templates", detail: "Logs", kind: "Page" },
  { href: "/diagnose", label: "Diagnose", detail: "Incidents", kind: "Page" },
];

/** Loads the services and the latest incidents. The pages are usable before they arrive, or if a request fails. */
function useCommands() {
  const services = useQuery("palette services", async (signal) => {
    // A recording has no current services, but its incidents and its latest traces name some.
    const [{ states }, { traces }] = await Promise.all([
      diagnosis.listServiceStates({}, { signal }),
      assembly.searchTraces({ pageSize: 50 }, { signal }),
    ]);

    return [...states.map((s) => s.serviceId), ...traces.flatMap((t) => t.serviceIds)];
  });

  const incidents = useQuery("palette incidents", async (signal) => {
    return (await diagnosis.listIncidents({ pageSize: maxIncidents }, { signal })).incidents;
  });

  const commands = useMemo(() => {
    const all = incidents.data ?? [];
    const serviceIds = new Set([...(services.data ?? []), ...all.flatMap((i) => i.serviceIds)]);

    const ofIncidents = (isOpen: boolean): Command[] =>
      all
        .filter((i) => (i.state === IncidentState.OPEN) === isOpen)
        .map((i) => ({
          href: `/incidents/${encodeURIComponent(i.id)}`,
          label: impactOf(i).title,
          detail: [
            viewOf(i).candidates[0]?.title,
            `${formatDay(millis(i.startTime))} ${formatTime(millis(i.startTime))}`,
            i.id,
          ]
            .filter(Boolean)
            .join(" · "),
          kind: isOpen ? "Open incident" : "Incident",
        }));

    const ofServices = [...serviceIds]
      .filter(Boolean)
      .sort()
      .map((id) => ({
        href: serviceHref(id),
        label: parseServiceId(id).name,
        detail: serviceQualifiers(id),
        kind: "Service",
      }));

    return [...ofIncidents(true), ...pages, ...ofServices, ...ofIncidents(false)];
  }, [services.data, incidents.data]);

  return { commands, loading: services.loading || incidents.loading, error: services.error ?? incidents.error };
}

/** A dialog that opens a page, service, incident or trace by its name or ID. */
export function Palette({ open, onClose }: { open: boolean; onClose: () => void }) {
  return open && <PaletteDialog onClose={onClose} />;
}

function PaletteDialog({ onClose }: { onClose: () => void }) {
  const [text, setText] = useState("");
  const { commands, loading, error } = useCommands();
  const typed = text.trim();
  const answer = useResolvedName(typed);

  const { items, omitted } = useMemo(() => {
    const traceId = traceIdIn(typed);
    const matches = rankCommands(commands, typed);

    // Only the server knows IDs, aliases and the entities without a current state.
    const meant = answer?.suggestions.find(({ id }) => id === answer.resolved);
    if (meant && !matches.some((c) => c.href === serviceHref(meant.id))) {
      matches.push({ href: serviceHref(meant.id), label: meant.label, kind: "Service" });
    }

    const trace = traceId ? [{ href: `/traces/${traceId}`, label: traceId, kind: "Trace" }] : [];

    const searches = ["traces", "logs"].map((signal) => ({
      href: href(`/${signal}`, { q: typed }),
      label: `Search ${signal} for ${typed}`,
      kind: "Search",
    }));

    const items: Command[] = [...matches.slice(0, maxShown), ...trace, ...(typed ? searches : [])];
    return { items, omitted: Math.max(0, matches.length - maxShown) };
  }, [commands, typed, answer]);

  const collection = useMemo(
    () => combobox.collection({ items, itemToValue: (c) => c.href, itemToString: (c) => c.label }),
    [items],
  );

  // The first item is highlighted until the user moves on, so that Enter opens the best match.
  const [moved, setMoved] = useState<string | null>(null);
  const highlightedValue = moved !== null && collection.has(moved) ? moved : collection.firstValue;

  const open = (target: string) => {
    onClose();
    navigate(target);
  };

  const service = useMachine(combobox.machine, {
    id: useId(),
    collection,
    inputValue: text,
    open: true,
    disableLayer: true,
    allowCustomValue: true,
    selectionBehavior: "preserve",
    placeholder: "Service, incident, page or trace ID",
    highlightedValue,
    onHighlightChange: (change) => setMoved(change.highlightedValue),
    onSelect: ({ itemValue }) => open(itemValue),
  });

  const api = combobox.connect(service, normalizeProps);
  const input = api.getInputProps();
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);

  const onKeyDown: typeof input.onKeyDown = (e) => {
    // The library would keep Escape from closing the dialog.
    if (e.key !== "Escape") input.onKeyDown?.(e);
  };

  const onInput: typeof input.onInput = (e) => {
    input.onInput?.(e);
    setText(e.currentTarget.value);
    setMoved(null);
  };

  return (
    <Dialog title="Go to" onClose={onClose}>
      <div class="palette field" {...api.getRootProps()}>
        {/* biome-ignore lint/a11y/noLabelWithoutControl: the properties include the ID of the input */}
        <label class="sr-only" {...api.getLabelProps()}>
          Destination
        </label>
        <input
          {...input}
          ref={field}
          value={text}
          autofocus
          type="text"
          role="combobox"
          aria-expanded
          onKeyDown={onKeyDown}
          onInput={onInput}
        />
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the list scrolls */}
        <div {...api.getContentProps()} tabIndex={0}>
          {items.map((item) => (
            <div key={item.href} {...api.getItemProps({ item })}>
              <span class="name">
                {item.label} {item.detail && <span class="muted">{item.detail}</span>}
              </span>{" "}
              <span class="palette-kind">{item.kind}</span>
            </div>
          ))}
        </div>
        <p role="status">
          {loading && "Loading services and incidents… "}
          {error && `Services or incidents are missing: ${error.message} `}
          {isShortTraceId(typed) &&
            "To open a trace, enter all 32 digits of its ID. Lists show only the first 8: select these to open the trace, whose page copies the whole ID. "}
          {omitted > 0 && `${omitted} more. Type to narrow the list.`}
        </p>
      </div>
    </Dialog>
  );
}
