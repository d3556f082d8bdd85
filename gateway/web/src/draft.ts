// Unsaved input. It lasts as long as the tab of the browser, so it survives navigation, a reload and a closed dialog.

import { createContext } from "preact";
import { useContext, useState } from "preact/hooks";

const prefix = "triflow.draft ";

/** The key of the surrounding form, from draftScope. Without one, drafts are not stored. */
export const DraftScope = createContext("");

/** Returns the key of a form on the current page, in the current tenant. */
export function draftScope(form: string): string {
  const tenant = new URLSearchParams(location.search).get("tenant");
  return prefix + JSON.stringify([tenant, location.pathname, form]);
}

/** Like useState for a JSON value, which is stored under a name in the surrounding DraftScope. */
export function useDraft<T>(name: string, initial: T): [T, (value: T) => void] {
  const scope = useContext(DraftScope);
  const [value, setValue] = useState<T>(() => (scope ? (read<T>(scope + name) ?? initial) : initial));

  const update = (next: T) => {
    setValue(next);
    if (scope) write(scope + name, next);
  };

  return [value, update];
}

/** Removes the drafts of a form or, by default, of all forms. */
export function discardDrafts(scope = prefix): void {
  try {
    for (const key of Object.keys(sessionStorage)) {
      if (key.startsWith(scope)) sessionStorage.removeItem(key);
    }
  } catch {
    // Without storage, there are no drafts.
  }
}

function read<T>(key: string): T | undefined {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? "null") ?? undefined;
  } catch {
    return undefined; // storage may be disabled
  }
}

function write(key: string, value: unknown): void {
  try {
    sessionStorage.setItem(key, JSON.stringify(value ?? null));
  } catch {
    // Without storage, the input lasts only while its form is open.
  }
}
