import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type Problem, problem } from "../api";
import { storedName, storeName } from "../name";
import { Dialog } from "./dialog";
import { Fault } from "./states";

/** Confirms an action and prompts for the user's name. Closes on success and shows the error on failure. */
export function Sign({
  title,
  label,
  run,
  onClose,
  children,
}: {
  title: string;
  /** Label of the submit button. */
  label: string;
  run: (name: string) => Promise<void>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  const [name, setName] = useState(storedName);
  const [busy, setBusy] = useState(false);
  const [fault, setFault] = useState<Problem>();
  const submit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    setFault(undefined);
    try {
      await run(name);
      storeName(name);
      onClose();
    } catch (thrown) {
      setFault(problem(thrown));
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form class="decide" onSubmit={submit}>
        {children}
        <label class="field">
          Your name (for the audit log)
          <input required maxLength={128} value={name} onInput={(e) => setName(e.currentTarget.value)} />
        </label>
        {fault && <Fault problem={fault} />}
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
