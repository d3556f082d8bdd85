import { useState } from "preact/hooks";
import { type Problem, problem } from "../api";
import type { PolicySet } from "../gen/triflow/sampling/v1/sampling_pb";
import { policyText } from "../model/policy";
import { faultLines } from "../model/sampling";
import { storedName, storeName } from "../name";
import { Section } from "../parts/page";
import { Fault } from "../parts/states";
import { go } from "../router";
import { documents } from "../sampling";
import { useInSight } from "../sight";
import type { Draft } from "./sampling";

/**
 * Edits policies and saves them as the active or shadow set. An etag prevents overwriting concurrent
 * changes.
 */
export function Editor({
  inForce,
  draft,
  onDraft,
  onChange,
}: {
  inForce: PolicySet;
  draft: Draft;
  onDraft: (draft: Draft | undefined) => void;
  onChange: () => void;
}) {
  const ref = useInSight();
  const [author, setAuthor] = useState(storedName);
  const [comment, setComment] = useState("");
  const [fault, setFault] = useState<Problem>();
  const [busy, setBusy] = useState(false);
  const conflict = inForce.etag !== draft.etag;
  const save = async (e: SubmitEvent) => {
    e.preventDefault();
    const onTrial = (e.submitter as HTMLButtonElement | null)?.value === "trial";
    const target = onTrial
      ? { name: "trial", etag: inForce.trial?.etag ?? "" }
      : { name: "policies", etag: draft.etag };
    setFault(undefined);
    setBusy(true);
    try {
      await documents.updateDocument({ ...target, content: draft.text, author, comment });
      storeName(author);
      onDraft(undefined);
      if (onTrial) go("/sampling?view=shadow");
    } catch (thrown) {
      setFault(problem(thrown));
    }
    setBusy(false);
    onChange(); // also refresh on failure, to detect a concurrent update
  };
  return (
    <div ref={ref}>
      <Section title="Edit policies" note="YAML or JSON. Saving replaces the entire policy set.">
        <form class="decide" onSubmit={save}>
          <Text
            value={draft.text}
            faults={faultLines(fault)}
            onInput={(text) => {
              onDraft({ ...draft, text });
              setFault(undefined);
            }}
          />
          {conflict && (
            <div class="conflict" role="alert">
              <strong>Conflict:</strong> the policies changed while you were editing. The active version is shown below.
              <button type="button" class="button" onClick={() => onDraft({ ...draft, etag: inForce.etag })}>
                Keep my changes
              </button>
              <button
                type="button"
                class="button"
                onClick={() => onDraft({ text: policyText(inForce), etag: inForce.etag })}
              >
                Discard my changes
              </button>
            </div>
          )}
          {fault && !conflict && <Fault problem={fault} />}
          <div class="filters">
            <label class="field">
              Your name
              <input required maxLength={128} value={author} onInput={(e) => setAuthor(e.currentTarget.value)} />
            </label>
            <label class="field editor-why">
              Comment
              <input maxLength={128} value={comment} onInput={(e) => setComment(e.currentTarget.value)} />
            </label>
            <button type="button" class="button" onClick={() => onDraft(undefined)}>
              Cancel
            </button>
            <button type="submit" class="button" value="trial" disabled={busy}>
              Test in shadow mode
            </button>
            <button type="submit" class="button is-primary" disabled={busy || conflict}>
              Apply
            </button>
          </div>
        </form>
      </Section>
    </div>
  );
}

/** A text area with line numbers and inline validation errors. */
function Text({
  value,
  faults,
  onInput,
}: {
  value: string;
  faults: Map<number, string>;
  onInput: (value: string) => void;
}) {
  const lines = value.split("\n");
  return (
    <div class="editor">
      <ol aria-hidden="true">
        {lines.map((_, i) => (
          <li key={i} class={faults.has(i + 1) ? "is-bad" : undefined}>
            {faults.get(i + 1)}
          </li>
        ))}
      </ol>
      <textarea
        aria-label="Policies"
        aria-invalid={faults.size > 0}
        wrap="off"
        rows={lines.length}
        spellcheck={false}
        value={value}
        onInput={(e) => onInput(e.currentTarget.value)}
      />
    </div>
  );
}
