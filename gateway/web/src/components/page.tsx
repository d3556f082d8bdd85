import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatDay, formatRelativeTime, formatTime, formatTimestamp } from "../model/time";
import { locate, settingsPlace } from "../navigation";
import { useNow } from "../now";
import { listHref, useRoute } from "../router";
import { Icon } from "./icons";
import { PlaceNav } from "./place-nav";

/**
 * Page layout with a breadcrumb, title and actions. It links to the other pages of its place: with tabs beside
 * the name of the place or, because the pages of Settings have tabs of their own, with a menu.
 */
export function Page({
  title,
  heading,
  breadcrumb,
  actions,
  fill = false,
  children,
}: {
  title: string;
  /** Replaces the title in the heading. */
  heading?: ComponentChildren;
  breadcrumb?: { href: string; label: string };
  actions?: ComponentChildren;
  /** Whether the content fills the height and handles its own scrolling. */
  fill?: boolean;
  children: ComponentChildren;
}) {
  useDocumentTitle(title);

  const { parts } = useRoute();
  const { place, page } = locate(parts);
  const nav = place && page && place.pages.length > 1 && <PlaceNav place={place} current={page} />;
  const hasMenu = place === settingsPlace;
  const hasTabs = nav && !hasMenu && parts.length <= 1;

  return (
    <div class={["page", fill && "is-fill", hasMenu && "has-menu"].filter(Boolean).join(" ")}>
      <div class="page-head">
        <div class="page-title">
          {breadcrumb && (
            <>
              <a class="breadcrumb" href={listHref(breadcrumb.href)}>
                {breadcrumb.label}
              </a>
              <span class="breadcrumb-separator" aria-hidden="true">
                /
              </span>
            </>
          )}
          <h1>{hasTabs ? place.label : (heading ?? title)}</h1>
        </div>
        {hasTabs && nav}
        {actions && <div class="page-actions">{actions}</div>}
      </div>
      {hasMenu && nav}
      <div class="page-body">{children}</div>
    </div>
  );
}

/** Names the tab of the browser. */
export function useDocumentTitle(title: string): void {
  useEffect(() => {
    document.title = `${title} · Triflow`;
  }, [title]);
}

/** A titled panel. */
export function Section({
  title,
  note,
  actions,
  flush = false,
  children,
}: {
  title: string;
  note?: ComponentChildren;
  actions?: ComponentChildren;
  /** Removes the content padding. */
  flush?: boolean;
  children: ComponentChildren;
}) {
  return (
    <section class={flush ? "section is-flush" : "section"} aria-label={title}>
      <div class="section-head">
        <h2>{title}</h2>
        {note && <span class="section-note">{note}</span>}
        {actions && <div class="section-actions">{actions}</div>}
      </div>
      <div class="section-body">{children}</div>
    </section>
  );
}

/** A collapsed panel in an element of the class "folds" or "incident-folds". Its content is rendered only while it is open. */
export function Fold({
  title,
  count,
  defaultOpen = false,
  children,
}: {
  title: string;
  count?: number;
  defaultOpen?: boolean;
  children: ComponentChildren;
}) {
  const [open, setOpen] = useState(defaultOpen);

  return (
    <details class="fold" open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
      <summary>
        <h2>{title}</h2> {count}
      </summary>
      {open && <div class="section-body">{children}</div>}
    </details>
  );
}

/** A labeled statistic. */
export function Stat({
  label,
  children,
  note,
}: {
  label: string;
  children: ComponentChildren;
  note?: ComponentChildren;
}) {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd>
        <span class="stat-value">{children}</span>
        {note && <span class="stat-note">{note}</span>}
      </dd>
    </div>
  );
}

/** A number that may be unknown. Unknown values render as a dash, or as "unknown" if verbose is set. */
export function OptionalNumber({
  value,
  format,
  verbose,
}: {
  value: number | undefined;
  format: (v: number) => string;
  verbose?: boolean;
}) {
  if (value !== undefined && Number.isFinite(value)) return format(value);
  if (verbose) return <span class="muted">unknown</span>;

  return (
    <span class="muted" title="Unknown">
      <span aria-hidden="true">–</span>
      <span class="sr-only">unknown</span>
    </span>
  );
}

/** A relative time, with the full timestamp in a tooltip. */
export function RelativeTime({ ms }: { ms: number }) {
  const now = Math.max(useNow(), Date.now()); // the shared clock advances only every few seconds
  if (!Number.isFinite(ms)) return <span class="muted">–</span>;

  return (
    <time dateTime={new Date(ms).toISOString()} title={formatTimestamp(ms)}>
      {formatRelativeTime(ms, now)}
    </time>
  );
}

/** A time of day, with the full timestamp in a tooltip. */
export function TimeOfDay({ ms }: { ms: number }) {
  if (!Number.isFinite(ms)) return <span class="muted">–</span>;

  return (
    <time class="num" dateTime={new Date(ms).toISOString()} title={formatTimestamp(ms)}>
      {formatTime(ms)}
    </time>
  );
}

/** A date and a time of day for the row of a table. A narrow table can break the line between them. */
export function DateTime({ ms }: { ms: number }) {
  if (!Number.isFinite(ms)) return <span class="muted">–</span>;

  return (
    <time class="date-time num" dateTime={new Date(ms).toISOString()} title={formatTimestamp(ms)}>
      <span class="muted">{formatDay(ms)}</span> <span>{formatTime(ms)}</span>
    </time>
  );
}

/** A button that copies a value to the clipboard. */
export function CopyButton({ value, label, text }: { value: string; label: string; text?: string }) {
  const [copied, setCopied] = useState(false);

  const copy = () => {
    navigator.clipboard?.writeText(value).then(
      () => {
        setCopied(true);
        setTimeout(() => setCopied(false), 1500);
      },
      () => undefined,
    );
  };

  return (
    <button type="button" class="copy" onClick={copy} title={`Copy ${label}: ${value}`}>
      <code>{text ?? value}</code>
      <Icon name={copied ? "check" : "copy"} />
      <span class="sr-only">{copied ? "copied" : `copy ${label}`}</span>
    </button>
  );
}

/** Tabs rendered as links, so that each has a URL. */
export function Tabs({
  label,
  items,
  current,
}: {
  label: string;
  items: { href: string; label: string; id: string }[];
  current: string;
}) {
  return (
    <nav class="tabs" aria-label={label}>
      {items.map((i) => (
        <a key={i.id} href={i.href} aria-current={i.id === current ? "true" : undefined}>
          {i.label}
        </a>
      ))}
    </nav>
  );
}
