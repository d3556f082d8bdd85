import { diagnosis } from "../../api";
import { openWithTenant } from "../../auth";
import { TextDialog } from "../../components/text-dialog";
import { useQuery } from "../../query";
import { href } from "../../router";

/** Offers the Markdown report and the evidence bundle of an incident. */
export function ExportDialog({ id, onClose }: { id: string; onClose: () => void }) {
  const report = useQuery(
    `report ${id}`,
    async (signal) => (await diagnosis.getIncidentReport({ id }, { signal })).markdown,
  );

  const download = () => {
    const link = document.createElement("a");
    link.href = `data:text/markdown;charset=utf-8,${encodeURIComponent(report.data!)}`;
    link.download = `incident-${id}.md`;
    link.click();
  };

  return (
    <TextDialog
      title="Export this incident"
      label="Report in Markdown"
      text={report}
      copyLabel="Copy report"
      onClose={onClose}
    >
      <a
        class="button"
        href={href("/api/v1/evidence", { incident_id: id })}
        download={`incident-${id}.bundle`}
        onClick={openWithTenant}
      >
        Download bundle
      </a>
      <button type="button" class="button" disabled={!report.data} onClick={download}>
        Download report
      </button>
    </TextDialog>
  );
}
