import { href } from "../../router";

/** Returns the URL of the page of one firing of an alert. */
export function alertHref({ fingerprint, id }: { fingerprint?: string; id: string }): string {
  return href("/alerts", { fingerprint, id });
}
