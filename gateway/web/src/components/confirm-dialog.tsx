import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { storedName, storeName } from "../author";
import { Dialog } from "./dialog";
import { ErrorAlert } from "./states";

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
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  const submit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    setError(undefined);
    try {
      await onConfirm(name);
      storeName(name);
      onClose();
    } catch (caught) {
      setError(toApiError(caught));
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form class="form-stack" onSubmit={submit}>
        {children}
        <label class="field">
          Your name (for the audit log)
          <input required maxLength={128} value={name} onInput={(e) => setName(e.currentTarget.value)} />
        </label>
        {error && <ErrorAlert error={error} />}
        <div class="dialog-foot">
          <button type="button" class="button" onClick={onClose}>
            Cancel
          </button>
          <button type="submit" class="button is-primary" disabled={busy}>
            {label}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
