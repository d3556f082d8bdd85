import { useContext, useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { submittedAuthor } from "../author";
import { AuthorField } from "../components/auth";
import { formText } from "../components/form-dialog";
import { Section } from "../components/page";
import { ErrorAlert } from "../components/states";
import { TextField } from "../components/text-field";
import { DraftScope, discardDrafts } from "../draft";
import type { PolicySet } from "../gen/triflow/sampling/v1/sampling_pb";
import { errorsByLine } from "../model/sampling";
import { navigate } from "../router";
import { documents } from "../sampling";
import { useScrollIntoView } from "../scroll";
import { useDropAllGuard } from "./drop-all";

/** Unsaved policy text and the etag of the version it is based on. */
export interface Draft {
  text: string;
  etag: string;
}

/**
 * Edits policies and saves them as the active or shadow set. An etag prevents overwriting concurrent
 * changes.
 */
export function PolicyEditor({
  activeSet,
  draft,
  onDraft,
  onDiscard,
  onChange,
}: {
  activeSet: PolicySet;
  draft: Draft;
  onDraft: (draft: Draft | undefined) => void;
  /** Replaces the draft with the active policies. */
  onDiscard: () => void;
  onChange: () => void;
}) {
  const ref = useScrollIntoView();
  const scope = useContext(DraftScope);
  const dropAll = useDropAllGuard();
  const [error, setError] = useState<ApiError>();
  const [busy, setBusy] = useState(false);
  const conflict = activeSet.etag !== draft.etag;

  const close = () => {
    onDraft(undefined);
    discardDrafts(scope);
  };

  const save = async (e: SubmitEvent) => {
    e.preventDefault();
    const form = new FormData(e.currentTarget as HTMLFormElement);
    const change = { content: draft.text, author: submittedAuthor(form), comment: formText(form, "comment") };
    const isShadow = (e.submitter as HTMLButtonElement | null)?.value === "shadow";

    const target = isShadow
      ? { name: "shadow", etag: activeSet.shadow?.etag ?? "" }
      : { name: "policies", etag: draft.etag };

    setError(undefined);
    setBusy(true);
    try {
      const isSaved = await dropAll.guard(form, (allowDropAll) =>
        documents.updateDocument({ ...target, ...change, allowDropAll }),
      );

      if (isSaved) close();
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
        <form class="form-stack" onSubmit={save} onKeyDown={ignoreEnter}>
          <CodeInput
            value={draft.text}
            errors={errorsByLine(error)}
            onInput={(text) => {
              onDraft({ ...draft, text });
              setError(undefined);
              dropAll.reset();
            }}
          />
          {conflict && (
            <div class="conflict" role="alert">
              <strong>Conflict:</strong> the policies changed while you were editing. The active version is shown below.
              <button type="button" class="button" onClick={() => onDraft({ ...draft, etag: activeSet.etag })}>
                Keep my changes
              </button>
              <button type="button" class="button" onClick={onDiscard}>
                Discard my changes
              </button>
            </div>
          )}
          {error && !conflict && <ErrorAlert error={error} />}
          {dropAll.checkbox}
          <div class="filters">
            <AuthorField />
            <div class="editor-comment">
              <TextField label="Comment" name="comment" maxBytes={256} />
            </div>
            <button type="button" class="button" onClick={close}>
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

/** Keeps Enter in a field from submitting the form, because the user must choose between two buttons. */
function ignoreEnter(e: KeyboardEvent): void {
  if (e.key === "Enter" && e.target instanceof HTMLInputElement) e.preventDefault();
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
