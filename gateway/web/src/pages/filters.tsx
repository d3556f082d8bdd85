import { setQuery } from "../router";

/** A removable chip for an active filter. */
export function FilterChip({ name, value, query }: { name: string; value: string; query: string }) {
  return (
    <button type="button" class="chip" onClick={() => setQuery({ [query]: undefined })} title={`Remove ${name} filter`}>
      <span class="muted">{name}</span> {value} <span aria-hidden="true">×</span>
      <span class="sr-only">, remove</span>
    </button>
  );
}
