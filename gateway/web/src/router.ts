// Client-side routing. The path selects the page and the query holds its state, so URLs can be
// shared.

import { options } from "preact";
import { withTenant } from "./auth";
import { locate } from "./navigation";
import { createStore, useStore } from "./store";

export interface Route {
  /** Decoded path segments: /traces/ab → ["traces", "ab"]. See partsOf for alerts. */
  parts: string[];
  query: URLSearchParams;
}

const route = createStore(parseLocation());

function parseLocation(): Route {
  return {
    parts: partsOf(location),
    query: new URLSearchParams(location.search),
  };
}

/** The page of an alert has the path of the list. Its ID or fingerprint counts as a segment, as for other items. */
function partsOf({ pathname, search }: URL | Location): string[] {
  const parts = pathname.split("/").filter(Boolean).map(decode);
  if (parts.join("/") !== "alerts") return parts;

  const query = new URLSearchParams(search);
  const item = query.get("id") || query.get("fingerprint");
  return item ? [...parts, item] : parts;
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // tolerate malformed percent-encoding
  }
}

/** Returns the current route and re-renders when it changes. */
export function useRoute(): Route {
  return useStore(route);
}

/** Returns the view named by the "view" query parameter, or the first view. */
export function useView<T extends { id: string }>(views: readonly T[]): T {
  const requested = useRoute().query.get("view");
  return views.find((v) => v.id === requested) ?? views[0]!;
}

/** The query with which the user last left each list, by path. */
const listQueries = new Map<string, string>();

/** Returns the URL of a list such as "/traces", with the search from which the user opened one of its items. */
export function listHref(path: string): string {
  return path + (listQueries.get(path) ?? "");
}

/** Opens a URL. The tenant is kept. So is the time range on the way to another page, unless the URL has its own. */
export function navigate(target: string): void {
  const url = new URL(target, location.href);

  const opensItem = partsOf(url)
    .join("/")
    .startsWith(`${partsOf(location).join("/")}/`);

  if (opensItem) listQueries.set(location.pathname, location.search);
  const samePage = url.pathname === location.pathname;
  history.pushState(null, "", withTenant(samePage ? target : href(url.pathname, Object.fromEntries(url.searchParams))));
  route.set(parseLocation());
}

/**
 * Updates query parameters; an empty value removes one. Use "replace" for frequent updates that
 * should not create history entries.
 */
export function setQuery(changes: Record<string, string | undefined>, mode: "push" | "replace" = "push"): void {
  const href = withQuery(changes);
  if (href === location.pathname + location.search) return;
  if (mode === "push") history.pushState(null, "", href);
  else history.replaceState(null, "", href);
  route.set(parseLocation());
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

/** Builds a URL from a path and query parameters, omitting empty values. It keeps the time range by default. */
export function href(path: string, query: Record<string, string | undefined> = {}): string {
  const current = new URLSearchParams(location.search);
  const all = query.from || query.to ? query : { ...query, from: current.get("from"), to: current.get("to") };
  const text = new URLSearchParams(Object.entries(all).filter((kv): kv is [string, string] => !!kv[1])).toString();
  return path + (text ? `?${text}` : "");
}

/** Adds the tenant to every rendered link to a page, so that it can be copied or opened in another tab. */
function addTenantToLinks(): void {
  const previous = options.vnode;

  options.vnode = (vnode) => {
    const props = vnode.props as { href?: string };
    if (vnode.type === "a" && props.href && isPage(props.href)) props.href = withTenant(props.href);
    previous?.(vnode);
  };
}

function isPage(target: string): boolean {
  const [, first] = /^\/(?!\/)([^/?#]*)/.exec(target) ?? [];
  return first !== undefined && locate([first]).place !== undefined;
}

/** Intercepts history navigation and clicks on same-origin links. Call once. */
export function startRouter(): void {
  addTenantToLinks();
  addEventListener("popstate", () => route.set(parseLocation()));
  document.addEventListener("click", (e) => {
    const hasModifier = [e.metaKey, e.ctrlKey, e.shiftKey, e.altKey].includes(true);
    if (e.defaultPrevented || e.button !== 0 || hasModifier) return;

    const link = (e.target as Element | null)?.closest?.("a");
    if (!link || link.origin !== location.origin) return;
    if (link.target || link.hasAttribute("download")) return;
    if (link.hash && link.pathname === location.pathname) return; // the skip link
    e.preventDefault();
    navigate(link.pathname + link.search);
  });
}
