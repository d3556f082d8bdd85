import { useMemo, useState } from "preact/hooks";
import { diagnosis } from "../api";
import { serviceLabel } from "../model/service";
import { useQuery } from "../query";
import { Combobox } from "./combobox";

const maxOptions = 8;

/** A form field for a service or dependency. Its value is the ID of the selected entity, or else the typed text. */
export function EntityPicker({
  label = "Service",
  name = "service",
  defaultValue = "",
  placeholder,
  required,
  onChange,
}: {
  label?: string;
  name?: string;
  defaultValue?: string;
  placeholder?: string;
  required?: boolean;
  /** Called when the user selects an entity, presses Enter or empties the field. */
  onChange?: (value: string) => void;
}) {
  const [value, setValue] = useState(defaultValue);
  const known = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal })).data;

  const options = useMemo(() => {
    const all = known?.states.map((s) => ({ value: s.serviceId, label: serviceLabel(s.serviceId) })) ?? [];
    const text = serviceLabel(value).toLowerCase();
    return all.filter((option) => option.label.toLowerCase().includes(text)).slice(0, maxOptions);
  }, [known, value]);

  return (
    <>
      <Combobox
        label={label}
        options={options}
        defaultText={serviceLabel(defaultValue)}
        placeholder={placeholder}
        required={required}
        onInput={(text) => {
          setValue(text.trim());
          if (text === "") onChange?.("");
        }}
        onSelect={(option) => {
          setValue(option.value);
          onChange?.(option.value);
        }}
        onCommit={() => onChange?.(value)}
      />
      <input type="hidden" name={name} value={value} />
    </>
  );
}
