import * as combobox from "@zag-js/combobox";
import { normalizeProps, useMachine } from "@zag-js/preact";
import type { ComponentChildren } from "preact";
import { useId, useMemo, useState } from "preact/hooks";
import "./combobox.css";

export interface Option {
  value: string;
  /** The text that the field has once the option is selected. */
  label: string;
  detail?: string;
}

/** A text field with a list of suggestions. It keeps text that matches none. The caller filters the options. */
export function Combobox({
  label,
  options,
  defaultText,
  placeholder,
  required,
  note,
  onFocus,
  onInput,
  onSelect,
  onCommit,
}: {
  label: string;
  options: Option[];
  defaultText: string;
  placeholder?: string;
  required?: boolean;
  /** Follows the options, for example to say that there are more. */
  note?: ComponentChildren;
  onFocus?: () => void;
  /** Called on every keystroke. */
  onInput: (text: string) => void;
  onSelect: (option: Option) => void;
  /** Called with the typed text when the user presses Enter without selecting an option. */
  onCommit?: (text: string) => void;
}) {
  // The library copies its text to the input late, which would erase the keys that were typed meanwhile.
  const [text, setText] = useState(defaultText);
  const collection = useMemo(() => combobox.collection({ items: options }), [options]);

  const service = useMachine(combobox.machine, {
    id: useId(),
    collection,
    placeholder,
    required,
    inputValue: text,
    allowCustomValue: true,
    openOnClick: true,
    // A fixed list is not clipped by a dialog that scrolls.
    positioning: { strategy: "fixed", placement: "bottom-start", gutter: 4 },
    onSelect: ({ itemValue }) => {
      const option = collection.find(itemValue);
      if (!option) return;

      setText(option.label);
      onSelect(option);
    },
  });

  const api = combobox.connect(service, normalizeProps);
  const input = api.getInputProps();

  const onKeyDown: typeof input.onKeyDown = (e) => {
    // The library would also keep Escape from closing the surrounding dialog.
    if (e.key === "Escape" && !api.open) return;
    if (e.key === "Enter" && api.highlightedValue === null) onCommit?.(e.currentTarget.value);

    input.onKeyDown?.(e);
  };

  const onType: typeof input.onInput = (e) => {
    input.onInput?.(e);
    setText(e.currentTarget.value);
    onInput(e.currentTarget.value);
  };

  return (
    <div class="field combobox" {...api.getRootProps()}>
      {/* biome-ignore lint/a11y/noLabelWithoutControl: the properties include the ID of the input */}
      <label {...api.getLabelProps()}>{label}</label>
      <div {...api.getControlProps()} onFocusIn={onFocus}>
        <input
          {...input}
          value={text}
          type="text"
          role="combobox"
          aria-expanded={api.open}
          onKeyDown={onKeyDown}
          onInput={onType}
        />
      </div>
      <div {...api.getPositionerProps()}>
        <div class="combobox-popup" hidden={!api.open || (options.length === 0 && !note)}>
          <div {...api.getContentProps()} hidden={!api.open || options.length === 0}>
            {options.map((item) => (
              <div key={item.value} {...api.getItemProps({ item })}>
                {item.label} {item.detail && <span class="muted">{item.detail}</span>}
              </div>
            ))}
          </div>
          {note && <p class="muted">{note}</p>}
        </div>
      </div>
    </div>
  );
}
