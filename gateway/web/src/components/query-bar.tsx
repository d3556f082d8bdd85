import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ApiError } from "../api";
import { parseQueryError, type QueryError } from "../model/search";
import { Icon } from "./icons";

export interface Suggestion {
  label: string;
  /** The text to insert. */
  text: string;
  description?: string;
}

/** Suggestions that replace the text from start to end. */
export interface Completion {
  start: number;
  end: number;
  suggestions: Suggestion[];
}

/** Calls show with the suggestions for a cursor position, and again whenever it has found more. */
export type Completer = (text: string, cursor: number, show: (completion: Completion) => void) => Promise<void>;

const maxSuggestions = 50;

/** Returns the syntax error that a failed request reports for its query field, if any. */
export function syntaxError(error: ApiError | undefined): QueryError | undefined {
  const violation = error?.fields.find((f) => /(^|\.)query$/.test(f.field));
  return violation && parseQueryError(violation.description);
}

/** A query input with completion. value is the submitted query, and error is its syntax error. */
export function QueryBar({
  label,
  value,
  placeholder,
  complete,
  error,
  onSubmit,
  children,
}: {
  label: string;
  value: string;
  placeholder: string;
  complete: Completer;
  error: QueryError | undefined;
  onSubmit: (query: string) => void;
  /** Further controls. */
  children?: ComponentChildren;
}) {
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const [text, setText] = useState(value);
  const [completion, setCompletion] = useState<Completion>();
  const [active, setActive] = useState(-1);
  const latest = useRef(0);
  const suggestions = completion?.suggestions.slice(0, maxSuggestions) ?? [];
  useLayoutEffect(() => setText(value), [value]);
  useEffect(() => document.getElementById(`${id}-${active}`)?.scrollIntoView({ block: "nearest" }), [active]);

  const close = () => {
    setCompletion(undefined);
    setActive(-1);
    return ++latest.current;
  };

  const suggest = () => {
    const request = close();
    const element = input.current!;
    // Completion is optional, so a failed request only leaves the list short.
    complete(element.value, element.selectionStart ?? 0, (found) => {
      if (request === latest.current) setCompletion(found);
    }).catch(() => undefined);
  };

  const accept = (suggestion: Suggestion) => {
    const element = input.current!;
    element.setRangeText(suggestion.text, completion!.start, completion!.end, "end");
    setText(element.value);
    if (/[=>({]$/.test(suggestion.text)) suggest();
    else close();
  };

  const onKeyDown = (e: KeyboardEvent) => {
    const count = suggestions.length;
    if (e.isComposing) return;

    const isAcceptKey = e.key === "Enter" || e.key === "Tab";
    if (e.key === "ArrowDown" && count === 0) suggest();
    else if (e.key === "ArrowDown") setActive((active + 1) % count);
    else if (e.key === "ArrowUp" && count > 0) setActive((Math.max(active, 0) + count - 1) % count);
    else if (isAcceptKey && suggestions[active]) accept(suggestions[active]);
    else if (e.key === "Escape" && count > 0) close();
    else return void (/^(Arrow(Left|Right)|Home|End)$/.test(e.key) && close());
    e.preventDefault();
  };

  return (
    <form
      class="filters query-bar"
      onSubmit={(e) => {
        e.preventDefault();
        close();
        onSubmit(text.trim());
      }}
    >
      <div class="search">
        <Icon name="search" />
        <input
          ref={input}
          data-search
          role="combobox"
          aria-label={label}
          aria-autocomplete="list"
          aria-expanded={suggestions.length > 0}
          aria-controls={id}
          aria-activedescendant={suggestions[active] ? `${id}-${active}` : undefined}
          aria-invalid={error !== undefined}
          aria-describedby={error && `${id}-error`}
          value={text}
          placeholder={placeholder}
          spellcheck={false}
          autocomplete="off"
          onInput={(e) => {
            setText(e.currentTarget.value);
            suggest();
          }}
          onClick={suggest}
          onBlur={close}
          onKeyDown={onKeyDown}
        />
        <kbd>/</kbd>
        <div id={id} class="suggestions" role="listbox" aria-label="Suggestions" hidden={suggestions.length === 0}>
          {suggestions.map((s, i) => (
            <div
              key={s.text}
              id={`${id}-${i}`}
              role="option"
              tabIndex={-1}
              aria-selected={i === active}
              onMouseDown={(e) => {
                e.preventDefault(); // keep the focus in the input
                accept(s);
              }}
            >
              <code>{s.label}</code>
              {s.description && <span class="muted">{s.description}</span>}
            </div>
          ))}
        </div>
      </div>
      <button type="submit" class="button is-primary">
        Run
      </button>
      {children}
      {error && <ErrorPosition id={`${id}-error`} query={value} error={error} />}
    </form>
  );
}

function ErrorPosition({ id, query, error: { index, message } }: { id: string; query: string; error: QueryError }) {
  const characters = [...query];

  return (
    <div id={id} class="query-error" role="alert">
      <p>
        <strong>Invalid query at character {index + 1}:</strong> {message}
      </p>
      <code>
        {characters.slice(0, index).join("")}
        <mark>{characters[index] ?? " "}</mark>
        {characters.slice(index + 1).join("")}
      </code>
    </div>
  );
}
