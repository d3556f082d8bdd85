// The bearer token and the selected tenant. Both are kept in sessionStorage, so they are scoped to the tab.

import { Code, ConnectError, type Interceptor } from "@connectrpc/connect";
import { createStore } from "./store";

const storageKey = "triflow.token";
const tenantKey = "triflow.tenant";

/** The gateway's authentication error. A non-empty value opens the sign-in dialog. */
export const authError = createStore("");

/** Returns the header that identifies the tenant: the token, else the selected tenant, else none. */
export function authorization(): Record<string, string> {
  const token = sessionStorage.getItem(storageKey);
  if (token) return { Authorization: `Bearer ${token}` };
  const tenant = sessionStorage.getItem(tenantKey);
  return tenant ? { "X-Scope-OrgID": tenant } : {};
}

/** Selects a tenant while authentication is disabled, then loads the overview to discard all data. */
export function setTenant(tenant: string): void {
  sessionStorage.setItem(tenantKey, tenant);
  sessionStorage.removeItem(storageKey);
  location.assign("/");
}

/**
 * Selects the tenant named in the link of a notification. A token still takes precedence. Other pages
 * use the same parameter as a filter.
 */
export function selectLinkedTenant(): void {
  const tenant = new URLSearchParams(location.search).get("tenant") ?? "";
  if (/^\/(incidents|remediations)\b/.test(location.pathname) && /^(?!\.\.?$)[\w.-]{1,64}$/.test(tenant))
    sessionStorage.setItem(tenantKey, tenant);
}

/** Stores or clears the token, then reloads to discard data fetched as the previous user. */
export function setToken(token: string): void {
  if (token) sessionStorage.setItem(storageKey, token);
  else sessionStorage.removeItem(storageKey);
  location.reload();
}

/** Adds the token or tenant to every request and records authentication failures. */
export const withToken: Interceptor = (next) => async (request) => {
  for (const [name, value] of Object.entries(authorization())) request.header.set(name, value);
  try {
    return await next(request);
  } catch (caught) {
    const error = ConnectError.from(caught);
    const lacksReadAccess = error.code === Code.PermissionDenied && request.method.name === "GetCaller";
    if (error.code === Code.Unauthenticated || lacksReadAccess) authError.set(error.rawMessage);
    throw caught;
  }
};

/** Opens or downloads an API link with the token or tenant, which a plain navigation would not send. */
export async function openWithToken(event: MouseEvent): Promise<void> {
  const headers = authorization();
  const link = event.currentTarget as HTMLAnchorElement;
  if (Object.keys(headers).length === 0) return;
  event.preventDefault();
  const response = await fetch(link.href, { headers });
  if (response.status === 401) return authError.set("the token is no longer valid");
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
