import { EntityPicker } from "../../components/entity-picker";
import { setQuery } from "../../router";

/** The filters of the list of alerts, as they appear in the URL. */
export type Filters = Record<"name" | "service" | "state" | "label", string>;

export function readFilters(values: URLSearchParams | FormData): Filters {
  const text = (name: string) => String(values.get(name) ?? "").trim();
  return { name: text("name"), service: text("service"), state: text("state"), label: text("label") };
}

/** A form that writes the filters to the URL. */
export function FilterForm({ filters }: { filters: Filters }) {
  const submit = (e: Event) => {
    e.preventDefault();
    setQuery(readFilters(new FormData(e.currentTarget as HTMLFormElement)));
  };

  return (
    <form class="filters alert-filters" onSubmit={submit}>
      <label class="field">
        Name
        <input name="name" defaultValue={filters.name} placeholder="All alerts" data-search />
      </label>
      <EntityPicker defaultValue={filters.service} placeholder="All services" />
      <label class="field">
        State
        <select name="state">
          <option value="">All states</option>
          <option value="firing" selected={filters.state === "firing"}>
            Firing
          </option>
          <option value="resolved" selected={filters.state === "resolved"}>
            Resolved
          </option>
        </select>
      </label>
      <label class="field">
        Label
        <input
          name="label"
          defaultValue={filters.label}
          placeholder="NAME=VALUE"
          pattern="[^=]+=.*"
          title="NAME=VALUE"
        />
      </label>
      <button type="submit" class="button">
        Filter
      </button>
    </form>
  );
}
