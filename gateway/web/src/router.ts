// Client-side routing. The path selects the page and the query holds its state, so URLs can be
// shared.

import { cell, useCell } from "./cell";

export interface Address {
  /** Decoded path segments: /traces/ab → ["traces", "ab"]. */
  parts: string[];
  query: URLSearchParams;
}

const address = cell(read());

function read(): Address {
  return {
    parts: location.pathname.split("/").filter(Boolean).map(decode),
    query: new URLSearchParams(location.search),
  };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // tolerate malformed percent-encoding
  }
}

/** Returns the current route and re-renders when it changes. */
export function useAddress(): Address {
  return useCell(address);
}

/** Returns the view named by the "view" query parameter, or the first view. */
export function useView<T extends { id: string }>(views: readonly T[]): T {
  const asked = useAddress().query.get("view");
  return views.find((v) => v.id === asked) ?? views[0]!;
}

export function go(href: string): void {
  history.pushState(null, "", href);
  address.set(read());
}

/**
 * Updates query parameters; an empty value removes one. Use "replace" for frequent updates that
 * should not create history entries.
 */
export function setQuery(changes: Record<string, string | undefined>, how: "push" | "replace" = "push"): void {
  const href = withQuery(changes);
  if (href === location.pathname + location.search) return;
  if (how === "push") history.pushState(null, "", href);
  else history.replaceState(null, "", href);
  address.set(read());
}

/** Returns the current URL with updated query parameters. */
export function withQuery(changes: Record<string, string | undefined>): string {
  const query = new URLSearchParams(location.search);
  for (const [key, value] of Object.entries(changes)) {
    if (value) query.set(key, value);
    else query.delete(key);
  }
  const text = query.toString();
  return location.pathname + (text ? `?${text}` : "");
}

/** Builds a URL from a path and query parameters, omitting empty values. */
export function href(path: string, query: Record<string, string | undefined> = {}): string {
  const text = new URLSearchParams(Object.entries(query).filter((kv): kv is [string, string] => !!kv[1])).toString();
  return path + (text ? `?${text}` : "");
}

/** Intercepts history navigation and clicks on same-origin links. Call once. */
export function startRouter(): void {
  addEventListener("popstate", () => address.set(read()));
  document.addEventListener("click", (e) => {
    if (e.defaultPrevented || e.button !== 0 || e.metaKey || e.ctrlKey || e.shiftKey || e.altKey) return;
    const link = (e.target as Element | null)?.closest?.("a");
    if (!link || link.origin !== location.origin || link.target || link.hasAttribute("download")) return;
    if (link.hash && link.pathname === location.pathname) return; // the skip link
    e.preventDefault();
    go(link.pathname + link.search);
  });
}
