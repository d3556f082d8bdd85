import { useRef, useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { openWithTenant } from "../../auth";
import { Dialog } from "../../components/dialog";
import { QueryView } from "../../components/states";
import { useQuery } from "../../query";
import { href } from "../../router";

/** A button that offers the Markdown report and the evidence bundle of an incident. */
export function ExportButton({ id }: { id: string }) {
  const [open, setOpen] = useState(false);

  return (
    <>
      <button type="button" class="button" onClick={() => setOpen(true)}>
        Export
      </button>
      {open && <ExportDialog id={id} onClose={() => setOpen(false)} />}
    </>
  );
}

function ExportDialog({ id, onClose }: { id: string; onClose: () => void }) {
  const report = useQuery(`report ${id}`, (signal) => diagnosis.getIncidentReport({ id }, { signal }));
  const markdown = report.data?.markdown;
  const field = useRef<HTMLTextAreaElement>(null);
  const [status, setStatus] = useState("");

  const copy = async () => {
    try {
      await navigator.clipboard.writeText(markdown!);
      setStatus("Copied.");
    } catch {
      // Browsers offer the clipboard only over HTTPS and on localhost.
      field.current?.select();
      setStatus("The clipboard is unavailable. Copy the selected text.");
    }
  };

  const download = () => {
    const link = document.createElement("a");
    link.href = `data:text/markdown;charset=utf-8,${encodeURIComponent(markdown!)}`;
    link.download = `incident-${id}.md`;
    link.click();
  };

  return (
    <Dialog title="Export this incident" wide onClose={onClose}>
      <QueryView query={report}>
        {(data) => (
          <label class="field">
            Report in Markdown
            <textarea ref={field} class="code" rows={20} readOnly value={data.markdown} />
          </label>
        )}
      </QueryView>
      <div class="dialog-foot">
        <span role="status" class="muted">
          {status}
        </span>
        <a
          class="button"
          href={href("/api/v1/evidence", { incident_id: id })}
          download={`incident-${id}.bundle`}
          onClick={openWithTenant}
        >
          Download bundle
        </a>
        <button type="button" class="button" disabled={!markdown} onClick={download}>
          Download report
        </button>
        <button type="button" class="button is-primary" disabled={!markdown} onClick={copy}>
          Copy report
        </button>
      </div>
    </Dialog>
  );
}
