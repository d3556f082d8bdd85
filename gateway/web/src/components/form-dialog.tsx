import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { DraftScope, discardDrafts, draftScope } from "../draft";
import { Dialog } from "./dialog";
import { ErrorAlert } from "./states";

/** Returns the trimmed value of a form field, or "". */
export function formText(form: FormData, name: string): string {
  return String(form.get(name) ?? "")
    .replaceAll("\r\n", "\n")
    .trim();
}

/**
 * A form in a dialog. Closes on success and shows the error on failure. Its drafts are kept until it succeeds or the
 * user selects Cancel.
 */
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
  /** The dialog stays open if the result is false. */
  onSubmit: (form: FormData) => Promise<unknown>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  const [scope] = useState(() => draftScope(title));

  const finish = () => {
    discardDrafts(scope);
    onClose();
  };

  const submit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    setError(undefined);
    try {
      const result = await onSubmit(new FormData(e.currentTarget as HTMLFormElement));
      if (result !== false) finish();
    } catch (caught) {
      setError(toApiError(caught));
    }

    setBusy(false);
  };

  return (
    <Dialog title={title} onClose={onClose}>
      <form class="form-stack" onSubmit={submit}>
        <DraftScope.Provider value={scope}>{children}</DraftScope.Provider>
        {error && <ErrorAlert error={error} />}
        <div class="dialog-foot">
          <button type="button" class="button" onClick={finish}>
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
