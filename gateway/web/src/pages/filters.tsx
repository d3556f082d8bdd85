import { serviceLabel } from "../model/service";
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

/** Selects one of some service names or IDs, or "" for all. value need not be among the options. */
export function ServiceSelect({
  value,
  options,
  onChange,
}: {
  value: string;
  options: string[];
  onChange: (service: string) => void;
}) {
  return (
    <label class="select service-select">
      <span class="sr-only">Service</span>
      <select value={value} onChange={(e) => onChange(e.currentTarget.value)}>
        <option value="">All services</option>
        {[...new Set([value, ...options])]
          .filter(Boolean)
          .sort()
          .map((id) => (
            <option key={id} value={id}>
              {serviceLabel(id)}
            </option>
          ))}
      </select>
    </label>
  );
}
