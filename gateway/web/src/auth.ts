// Sign-in and the selected tenant. The session is an HttpOnly cookie, which all tabs share. The tenant
// is kept in the URL, so that links can be shared, and applies only without authentication.

import { Code, ConnectError, type Interceptor } from "@connectrpc/connect";
import { discardDrafts } from "./draft";
import type { GetCallerResponse } from "./gen/triflow/gateway/v1/gateway_pb";
import { createStore } from "./store";

/** The selected tenant, or "" for the default one. */
let tenant = "";

/** The gateway's authentication error. A non-empty value opens the sign-in dialog. */
export const authError = createStore("");

/** The user whose data this tab shows. Empty until a user is signed in. */
let identity = "";
let tabs: BroadcastChannel | undefined;

/** Returns the channel on which tabs announce the signed-in user, or "" after signing out. */
function otherTabs(): BroadcastChannel {
  if (!tabs) {
    tabs = new BroadcastChannel("triflow.session");
    tabs.onmessage = (e: MessageEvent<string>) => switchUser(e.data);
  }

  return tabs;
}

/** Reloads to discard the data of another user. If the user is the same, unsaved input is kept. */
function switchUser(next: string): void {
  if (next === identity) {
    if (next) authError.set("");
    return;
  }

  discardDrafts();
  location.reload();
}

/** Returns the header that selects the tenant, if one is selected. */
export function tenantHeader(): Record<string, string> {
  return tenant ? { "X-Scope-OrgID": tenant } : {};
}

/** Selects a tenant, unless the credential determines it, then loads the start page to discard all data. */
export function setTenant(name: string): void {
  selectTenant(name);
  location.assign(withTenant("/"));
}

/** Selects the tenant that the URL names. A session still takes precedence. */
export function selectLinkedTenant(): void {
  selectTenant(new URLSearchParams(location.search).get("tenant") ?? "");
}

function selectTenant(name: string): void {
  const isValid = /^(?!\.\.?$)[\w.-]{1,64}$/.test(name);
  tenant = isValid && name !== "default" ? name : "";
}

/** Returns the path and query of a page with the selected tenant. */
export function withTenant(target: string): string {
  const url = new URL(target, location.href);
  if ((url.searchParams.get("tenant") ?? "") === tenant) return target;

  if (tenant) url.searchParams.set("tenant", tenant);
  else url.searchParams.delete("tenant");
  return url.pathname + url.search + url.hash;
}

export interface SignInOptions {
  /** The OpenID Connect issuers, with the URLs at which a sign-in begins. */
  providers: { name: string; url: string }[];
  /** The reason why the last sign-in through an issuer failed, or an empty string. */
  error: string;
  /** Whether the server has no auth file, and admits only the token that it has generated. */
  hasGeneratedToken?: boolean;
}

export async function signInOptions(signal: AbortSignal): Promise<SignInOptions> {
  return (await request("/auth/providers", { signal })).json();
}

/** Returns the link that signs in through a provider and then returns to the current page. */
export function signInLink(providerUrl: string): string {
  return `${providerUrl}&return_to=${encodeURIComponent(location.pathname + location.search + location.hash)}`;
}

/** Exchanges a static token for a session, then reloads. It throws if the token is rejected. */
export async function signInWithToken(token: string): Promise<void> {
  await request("/auth/session", { method: "POST", headers: { Authorization: `Bearer ${token}` } });
  location.reload();
}

/** Ends the session in all tabs. */
export async function signOut(): Promise<void> {
  await request("/auth/session", { method: "DELETE" });
  otherTabs().postMessage("");
  discardDrafts();
  location.reload();
}

async function request(path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(path, init);
  if (response.ok) return response;
  const status: { message?: string } = await response.json().catch(() => ({}));
  throw new Error(status.message ?? `HTTP ${response.status}`);
}

/** Adds the tenant to every request, records authentication failures and tracks the signed-in user. */
export const withSession: Interceptor = (next) => async (request) => {
  for (const [name, value] of Object.entries(tenantHeader())) request.header.set(name, value);
  const isGetCaller = request.method.name === "GetCaller";
  try {
    const response = await next(request);
    const caller = isGetCaller ? (response.message as GetCallerResponse) : undefined;
    if (caller?.name && !identity) {
      identity = caller.canSelectTenant ? caller.name : `${caller.tenant}/${caller.name}`;
      otherTabs().postMessage(identity);
    }

    return response;
  } catch (caught) {
    const error = ConnectError.from(caught);
    // A link has selected a tenant other than that of the session, which takes precedence.
    if (request.header.has("X-Scope-OrgID") && error.rawMessage.endsWith("the request names another")) {
      selectTenant("");
      history.replaceState(null, "", withTenant(location.href));
      request.header.delete("X-Scope-OrgID");
      if (!request.stream) return withSession(next)(request);
    }

    const isCallerDenied = error.code === Code.PermissionDenied && isGetCaller;
    if (error.code === Code.Unauthenticated || isCallerDenied) {
      otherTabs(); // listen for a sign-in in another tab
      authError.set(error.rawMessage);
      throw new ConnectError("Sign in to continue.", error.code); // the dialog shows the reason
    }

    throw caught;
  }
};

/** Opens or downloads an API link with the selected tenant, which a plain navigation would not send. */
export async function openWithTenant(event: MouseEvent): Promise<void> {
  const headers = tenantHeader();
  const link = event.currentTarget as HTMLAnchorElement;
  if (Object.keys(headers).length === 0) return;
  event.preventDefault();
  const response = await fetch(link.href, { headers });
  if (response.status === 401) return authError.set("session is no longer valid");
  if (!response.ok) return window.alert(await response.text());
  const file = URL.createObjectURL(await response.blob());
  if (!link.download) {
    window.open(file, "_blank", "noreferrer");
    return;
  }

  const save = document.createElement("a");
  save.href = file;
  save.download = link.download;
  save.click();
}
