import type { ApiError } from "../api";
import { Empty } from "../components/states";

/** Explains why a trace is not stored. error is the NOT_FOUND error of GetTrace. */
export function MissingTrace({ id, error, onRetry }: { id: string; error: ApiError; onRetry: () => void }) {
  if (error.info?.reason === "TRACE_DROPPED") {
    return (
      <Empty title="Sampling dropped this trace">
        <p>Reason: {error.info.metadata.get("decision")}.</p>
        <p>Its spans count in all metrics, but were not stored. Its log records are below.</p>
        <p>
          <a class="button" href={`/sampling?trace=${id}`}>
            Show the sampling decision
          </a>
        </p>
      </Empty>
    );
  }

  return (
    <Empty title="This trace is not stored">
      <p class="name">The {error.message}.</p>
      <p>Check the ID and the tenant. If the request is still running, its spans may arrive later.</p>
      <p>
        <button type="button" class="button" onClick={onRetry}>
          Look again
        </button>
      </p>
    </Empty>
  );
}
