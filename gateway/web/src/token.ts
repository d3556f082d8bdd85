// Bearer token authentication. The token is kept in sessionStorage, so it is scoped to the tab.

import { Code, ConnectError, type Interceptor } from "@connectrpc/connect";
import { cell } from "./cell";

const storageKey = "triflow.token";

/** The gateway's authentication error. A non-empty value opens the sign-in dialog. */
export const wanted = cell("");

/** Returns the Authorization header, or no headers if there is no token. */
export function authorization(): Record<string, string> {
  const token = sessionStorage.getItem(storageKey);
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/** Stores or clears the token, then reloads to discard data fetched as the previous user. */
export function use(token: string): void {
  if (token) sessionStorage.setItem(storageKey, token);
  else sessionStorage.removeItem(storageKey);
  location.reload();
}

/** Adds the token to every request and records authentication failures. */
export const withToken: Interceptor = (next) => async (request) => {
  for (const [name, value] of Object.entries(authorization())) request.header.set(name, value);
  try {
    return await next(request);
  } catch (thrown) {
    const error = ConnectError.from(thrown);
    const useless = error.code === Code.PermissionDenied && request.method.name === "GetCaller";
    if (error.code === Code.Unauthenticated || useless) wanted.set(error.rawMessage);
    throw thrown;
  }
};

/** Opens or downloads an API link with the token, which a plain navigation would not send. */
export async function follow(event: MouseEvent): Promise<void> {
  const headers = authorization();
  const link = event.currentTarget as HTMLAnchorElement;
  if (!headers.Authorization) return;
  event.preventDefault();
  const answer = await fetch(link.href, { headers });
  if (answer.status === 401) return wanted.set("the token is no longer valid");
  if (!answer.ok) return window.alert(await answer.text());
  const file = URL.createObjectURL(await answer.blob());
  if (!link.download) {
    window.open(file, "_blank", "noreferrer");
    return;
  }
  const save = document.createElement("a");
  save.href = file;
  save.download = link.download;
  save.click();
}
