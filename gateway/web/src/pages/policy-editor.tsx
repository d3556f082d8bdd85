import { useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { submittedAuthor } from "../author";
import { AuthorField } from "../components/auth";
import { Section } from "../components/page";
import { ErrorAlert } from "../components/states";
import type { PolicySet } from "../gen/triflow/sampling/v1/sampling_pb";
import { policyYaml } from "../model/policy";
import { errorsByLine } from "../model/sampling";
import { navigate } from "../router";
import { documents } from "../sampling";
import { useScrollIntoView } from "../scroll";
import type { Draft } from "./sampling";

/**
 * Edits policies and saves them as the active or shadow set. An etag prevents overwriting concurrent
 * changes.
 */
export function PolicyEditor({
  activeSet,
  draft,
  onDraft,
  onChange,
}: {
  activeSet: PolicySet;
  draft: Draft;
  onDraft: (draft: Draft | undefined) => void;
  onChange: () => void;
}) {
  const ref = useScrollIntoView();
  const [comment, setComment] = useState("");
  const [error, setError] = useState<ApiError>();
  const [busy, setBusy] = useState(false);
  const conflict = activeSet.etag !== draft.etag;

  const save = async (e: SubmitEvent) => {
    e.preventDefault();
    const author = submittedAuthor(new FormData(e.currentTarget as HTMLFormElement));
    const isShadow = (e.submitter as HTMLButtonElement | null)?.value === "shadow";

    const target = isShadow
      ? { name: "shadow", etag: activeSet.shadow?.etag ?? "" }
      : { name: "policies", etag: draft.etag };

    setError(undefined);
    setBusy(true);
    try {
      await documents.updateDocument({ ...target, content: draft.text, author, comment });
      onDraft(undefined);
      if (isShadow) navigate("/sampling?view=shadow");
    } catch (caught) {
      setError(toApiError(caught));
    }

    setBusy(false);
    onChange(); // also refresh on failure, to detect a concurrent update
  };

  return (
    <div ref={ref}>
      <Section title="Edit policies" note="YAML or JSON. Saving replaces the entire policy set.">
        <form class="form-stack" onSubmit={save}>
          <CodeInput
            value={draft.text}
            errors={errorsByLine(error)}
            onInput={(text) => {
              onDraft({ ...draft, text });
              setError(undefined);
            }}
          />
          {conflict && (
            <div class="conflict" role="alert">
              <strong>Conflict:</strong> the policies changed while you were editing. The active version is shown below.
              <button type="button" class="button" onClick={() => onDraft({ ...draft, etag: activeSet.etag })}>
                Keep my changes
              </button>
              <button
                type="button"
                class="button"
                onClick={() => onDraft({ text: policyYaml(activeSet), etag: activeSet.etag })}
              >
                Discard my changes
              </button>
            </div>
          )}
          {error && !conflict && <ErrorAlert error={error} />}
          <div class="filters">
            <AuthorField />
            <label class="field editor-comment">
              Comment
              <input maxLength={128} value={comment} onInput={(e) => setComment(e.currentTarget.value)} />
            </label>
            <button type="button" class="button" onClick={() => onDraft(undefined)}>
              Cancel
            </button>
            <button type="submit" class="button" value="shadow" disabled={busy}>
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
function CodeInput({
  value,
  errors,
  onInput,
}: {
  value: string;
  errors: Map<number, string>;
  onInput: (value: string) => void;
}) {
  const lines = value.split("\n");

  return (
    <div class="editor">
      <ol aria-hidden="true">
        {lines.map((_, i) => (
          <li key={i} class={errors.has(i + 1) ? "is-bad" : undefined}>
            {errors.get(i + 1)}
          </li>
        ))}
      </ol>
      <textarea
        aria-label="Policies"
        aria-invalid={errors.size > 0}
        wrap="off"
        rows={lines.length}
        spellcheck={false}
        value={value}
        onInput={(e) => onInput(e.currentTarget.value)}
      />
    </div>
  );
}
