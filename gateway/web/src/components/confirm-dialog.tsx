import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { storedName, storeName } from "../author";
import { FormDialog } from "./form-dialog";

/** Confirms an action and prompts for the user's name. Closes on success and shows the error on failure. */
export function ConfirmDialog({
  title,
  label,
  onConfirm,
  onClose,
  children,
}: {
  title: string;
  /** Label of the submit button. */
  label: string;
  onConfirm: (name: string) => Promise<void>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  const [name, setName] = useState(storedName);
  const submit = async () => {
    await onConfirm(name);
    storeName(name);
  };
  return (
    <FormDialog title={title} label={label} onSubmit={submit} onClose={onClose}>
      {children}
      <label class="field">
        Your name (for the audit log)
        <input required maxLength={128} value={name} onInput={(e) => setName(e.currentTarget.value)} />
      </label>
    </FormDialog>
  );
}
