import { useState } from "preact/hooks";
import { Dialog } from "../../components/dialog";
import type { Candidate } from "../../gen/triflow/diagnosis/v1/view_pb";
import { frameLocation } from "../../model/view";

/** The number of characters that three lines of a phone hold. A longer error may be cut. */
const uncutCharacters = 100;

/** The error of a candidate in at most three lines, with its line of code and a button for the rest. */
export function ErrorQuote({ candidate, stackTrace = "" }: { candidate: Candidate; stackTrace?: string }) {
  const [open, setOpen] = useState(false);
  const { error, frame } = candidate;
  const fullError = candidate.fullError || error;
  const stack = fullError.includes(stackTrace.trim()) ? "" : stackTrace.trim();
  const hasMore = fullError !== error || stack !== "" || error.length > uncutCharacters;

  return (
    <div class="support is-error">
      <code class="support-error">{error}</code>{" "}
      {(frame || hasMore) && (
        <span class="support-values">
          {frame && <code title={frame}>{frameLocation(frame)}</code>}{" "}
          {hasMore && (
            <button type="button" class="text-action" onClick={() => setOpen(true)}>
              Full error
            </button>
          )}
        </span>
      )}
      {open && (
        <Dialog title="Full error" wide onClose={() => setOpen(false)}>
          <pre class="full-error">{fullError}</pre>
          {frame && (
            <p class="name">
              Raised in <code>{frame}</code>
            </p>
          )}
          {stack && (
            <>
              <h3>Stack trace of the example trace</h3>
              <pre class="full-error">{stack}</pre>
            </>
          )}
        </Dialog>
      )}
    </div>
  );
}
