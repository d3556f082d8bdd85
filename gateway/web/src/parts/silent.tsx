import type { Coverage } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { count } from "../model/words";
import { Status } from "./status";

/** Warns that results are partial when ingestion instances are unreachable. */
export function Silent({ of }: { of: Coverage | undefined }) {
  if (!of || of.silent.length === 0) return null;
  return (
    <p class="silent" role="status">
      <Status tone="warn">{`${of.silent.length} of ${count(of.collectors, "ingestion instance")} unreachable`}</Status>
      <span class="dim">Results exclude: {of.silent.join(", ")}</span>
    </p>
  );
}
