import { useState } from "preact/hooks";
import { useQuery } from "../query";
import { TextDialog } from "./text-dialog";

interface PromptProps {
  label: string;
  /** Identifies the prompt among queries. */
  queryKey: string;
  load: (signal: AbortSignal) => Promise<{ prompt: string }>;
}

/** A button that shows the text for a language model, and offers to copy it. */
export function PromptButton(props: PromptProps) {
  const [open, setOpen] = useState(false);

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {open && <PromptDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

/** Shows the text for a language model, and offers to copy it. */
export function PromptDialog({ label, queryKey, load, onClose }: PromptProps & { onClose: () => void }) {
  const prompt = useQuery(queryKey, async (signal) => (await load(signal)).prompt);

  return (
    <TextDialog
      title={label}
      label="Prompt, with credentials masked"
      text={prompt}
      copyLabel="Copy prompt"
      onClose={onClose}
    />
  );
}
