import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { Dialog } from "./dialog";
import { ErrorAlert } from "./states";

/** Returns the trimmed value of a form field, or "". */
export function formText(form: FormData, name: string): string {
  return String(form.get(name) ?? "").trim();
}

/** A form in a dialog. Closes on success and shows the error on failure. */
export function FormDialog({
  title,
  label,
  onSubmit,
  onClose,
  children,
}: {
  title: string;
  /** Label of the submit button. */
  label: string;
  onSubmit: (form: FormData) => Promise<void>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();

  const submit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    setError(undefined);
    try {
      await onSubmit(new FormData(e.currentTarget as HTMLFormElement));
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
