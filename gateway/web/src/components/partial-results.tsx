import type { Coverage } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { pluralize } from "../model/labels";
import { Status } from "./status";

/** Warns that results are partial when ingestion instances are unreachable. */
export function PartialResultsWarning({ coverage }: { coverage: Coverage | undefined }) {
  if (!coverage || coverage.unreachable.length === 0) return null;

  return (
    <p class="partial-results" role="status">
      <Status tone="warn">{`${coverage.unreachable.length} of ${pluralize(coverage.instances, "ingestion instance")} unreachable`}</Status>
      <span class="muted">Results exclude: {coverage.unreachable.join(", ")}</span>
    </p>
  );
}
