import { createClient } from "@connectrpc/connect";
import { useMemo, useRef, useState } from "preact/hooks";
import { transport } from "../api";
import { useDraft } from "../draft";
import { NameKind, NameService, type ResolveNameResponse } from "../gen/triflow/gateway/v1/names_pb";
import { formatCount } from "../model/number";
import { parseServiceId, serviceHref, serviceLabel } from "../model/service";
import { useQuery } from "../query";
import { href, setQuery } from "../router";
import { Combobox } from "./combobox";

export const names = createClient(NameService, transport);

/** Returns what the server makes of a name, or undefined until it has answered. */
export function useResolvedName(text: string, kind = NameKind.UNSPECIFIED): ResolveNameResponse | undefined {
  return useAnswer(text, kind, true);
}

function useAnswer(text: string, kind: NameKind, isNeeded: boolean): ResolveNameResponse | undefined {
  return useQuery(isNeeded ? `name ${kind} ${text}` : "", (signal) => names.resolveName({ text, kind }, { signal }))
    .data;
}

/**
 * Returns the name or ID that a typed filter means, or else the text. PromQL, search expressions and filters in the
 * browser need it, because the gateway resolves only the fields of requests.
 */
export function useResolvedFilter(text: string, kind = NameKind.UNSPECIFIED): { value: string; loading: boolean } {
  const answer = useQuery(text && `filter ${kind} ${text}`, (signal) => names.resolveName({ text, kind }, { signal }));
  return { value: answer.data?.resolved || text, loading: answer.loading };
}

/** Like useResolvedFilter, for an event handler. */
export async function resolveFilter(text: string): Promise<string> {
  const answer = text ? await names.resolveName({ text }).catch(() => undefined) : undefined;
  return answer?.resolved || text;
}

/**
 * A form field for a service or dependency, or for another kind of name. Its value is the ID of the selected entity, or
 * else the typed text.
 */
export function EntityPicker({
  label = "Service",
  name = "service",
  kind = NameKind.UNSPECIFIED,
  defaultValue = "",
  placeholder,
  required,
  confirmsUnknown = false,
  onInput,
  onChange,
}: {
  label?: string;
  name?: string;
  kind?: NameKind;
  defaultValue?: string;
  placeholder?: string;
  required?: boolean;
  /** Requires the user to confirm a name that no telemetry has. Read the answer with allowsUnknown. */
  confirmsUnknown?: boolean;
  /** Called on every keystroke. */
  onInput?: (text: string) => void;
  /** Called when the user selects an entity, presses Enter or empties the field. */
  onChange?: (value: string) => void;
}) {
  const [value, setValue] = useDraft(name, defaultValue);
  const initial = useRef(value).current;

  // In a large system the names are costly, so an empty field does not load them with its page.
  const [wasFocused, setFocused] = useState(false);
  const answer = useAnswer(value, kind, wasFocused || value !== "");

  // The previous suggestions stay until the next arrive, so that the list does not flicker.
  const shown = useRef(answer);
  shown.current = answer ?? shown.current;
  const { suggestions, omittedSuggestions = 0 } = shown.current ?? {};

  const options = useMemo(
    () => suggestions?.map((s) => ({ value: s.id, label: s.label, detail: s.alias && `alias ${s.alias}` })) ?? [],
    [suggestions],
  );

  const isUnknown = value !== "" && answer?.resolved === "";

  return (
    <>
      <Combobox
        label={label}
        options={options}
        defaultText={serviceLabel(initial)}
        placeholder={placeholder}
        required={required}
        note={omittedSuggestions > 0 && `${formatCount(omittedSuggestions)} more. Type to narrow the list.`}
        onFocus={() => setFocused(true)}
        onInput={(text) => {
          setValue(text.trim());
          onInput?.(text);
          if (text === "") onChange?.("");
        }}
        onSelect={(option) => {
          setValue(option.value);
          onChange?.(option.value);
        }}
        onCommit={(text) => onChange?.(text === serviceLabel(value) ? value : text.trim())}
      />
      <input type="hidden" name={name} value={value} />
      {confirmsUnknown && isUnknown && (
        <label key={value} class="check unknown-name">
          <input type="checkbox" name="allowUnknown" required />
          <span class="name">No telemetry has the name “{value}”. Use it anyway.</span>
        </label>
      )}
    </>
  );
}

/** Reports whether the user has confirmed the unknown names of a form. */
export function allowsUnknown(form: FormData): boolean {
  return form.has("allowUnknown");
}

/** An EntityPicker for a value in the URL. By default, it sets the query parameter "service". */
export function ServiceFilter({
  value,
  label,
  onChange = (service) => setQuery({ service }),
}: {
  value: string;
  label?: string;
  onChange?: (service: string) => void;
}) {
  // A link or the history replaces the field. Its own changes do not, because it would lose the focus.
  const field = useRef({ value, key: 0 });
  if (field.current.value !== value) field.current = { value, key: field.current.key + 1 };

  const select = (service: string) => {
    field.current.value = service;
    onChange(service);
  };

  return (
    <EntityPicker
      key={field.current.key}
      label={label}
      defaultValue={value}
      placeholder="All services"
      onChange={select}
    />
  );
}

/** Explains an empty result if the service filter of the page names nothing, and offers the closest names. */
export function UnknownService({
  name,
  onSelect = (service) => setQuery({ service }),
}: {
  name: string;
  onSelect?: (id: string) => void;
}) {
  const answer = useResolvedName(name);
  if (!name || answer?.resolved !== "") return null;

  return (
    <p class="unknown-service name" role="status">
      No telemetry has the name “{name}”. {answer.suggestions.length > 0 && "Did you mean:"}
      {answer.suggestions.slice(0, 3).map(({ id, label }) => (
        <button key={id} type="button" class="text-action" onClick={() => onSelect(id)}>
          {label}
        </button>
      ))}
    </p>
  );
}

/** Offers the services that share a name. */
export function AmbiguousService({ name }: { name: string }) {
  const ids = useResolvedName(name)?.suggestions.map((s) => s.id) ?? [];

  return (
    <p class="unknown-service name" role="status">
      Several services have the name “{name}”. Select one:
      {ids
        .filter((id) => parseServiceId(id).name === name)
        .map((id) => (
          <a key={id} class="text-action" href={href(serviceHref(id))}>
            {serviceLabel(id)}
          </a>
        ))}
    </p>
  );
}
