import type { ComponentChildren } from "preact";
import type { ApiError } from "../api";
import { describeError } from "../model/error";
import type { QueryResult } from "../query";
import { Icon } from "./icons";
import { StatusIcon } from "./status";

/** A loading skeleton. */
export function Loading({ rows = 6, label = "Loading" }: { rows?: number; label?: string }) {
  return (
    <div class="loading" role="status" aria-label={label}>
      {Array.from({ length: rows }, (_, i) => (
        <span key={i} class="loading-row" style={{ width: `${92 - ((i * 37) % 45)}%` }} />
      ))}
    </div>
  );
}

/** An empty state with an optional hint. */
export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <p class="empty-title">{title}</p>
      {children && <div class="empty-text">{children}</div>}
    </div>
  );
}

/** Shows the problems of an error as sentences, and what to do about them. */
export function ErrorAlert({ error, onRetry }: { error: ApiError; onRetry?: () => void }) {
  const { problems, advice } = describeError(error);

  return (
    <div class="error-alert" role="alert">
      <StatusIcon tone="bad" />
      <div class="error-text">
        {problems.map((problem) => (
          <p key={problem} class="strong">
            {problem}
          </p>
        ))}
        {advice && <p>{advice}</p>}
      </div>
      {onRetry && (
        <button type="button" class="button" onClick={onRetry}>
          Retry
        </button>
      )}
    </div>
  );
}

/** Renders a query's loading, error or success state. Stale data stays visible after a failed refresh. */
export function QueryView<T>({
  query,
  rows,
  children,
}: {
  query: QueryResult<T>;
  rows?: number;
  children: (data: T) => ComponentChildren;
}) {
  if (query.loading) return <Loading rows={rows} />;

  return (
    <>
      {query.error && <ErrorAlert error={query.error} onRetry={query.reload} />}
      {query.data !== undefined && children(query.data)}
    </>
  );
}

/** A search box, focused by the "/" shortcut. */
export function Search({
  label,
  value,
  onInput,
  placeholder,
}: {
  label: string;
  value: string;
  /** Called on every keystroke. */
  onInput: (value: string) => void;
  placeholder?: string;
}) {
  return (
    <label class="search">
      <span class="sr-only">{label}</span>
      <Icon name="search" />
      <input
        data-search
        type="search"
        value={value}
        placeholder={placeholder ?? label}
        onInput={(e) => onInput(e.currentTarget.value)}
        spellcheck={false}
        autocomplete="off"
      />
      <kbd>/</kbd>
    </label>
  );
}
