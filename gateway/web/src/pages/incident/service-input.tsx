import { useId } from "preact/hooks";
import { diagnosis } from "../../api";
import { useQuery } from "../../query";

/** A form field named "service" that suggests the known services and dependencies. */
export function ServiceInput(props: { defaultValue: string; placeholder?: string; required?: boolean }) {
  const list = useId();
  const known = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal }));

  return (
    <label class="field">
      Service
      <input name="service" list={list} autocomplete="off" {...props} />
      <datalist id={list}>
        {known.data?.states.map((s) => (
          <option key={s.serviceId} value={s.serviceId} />
        ))}
      </datalist>
    </label>
  );
}
