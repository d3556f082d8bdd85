import { useQuery } from "../query";
import { Status } from "./status";

async function fetchNotReadyReason(signal: AbortSignal): Promise<string> {
  const response = await fetch("/readyz", { signal });
  return response.status === 503 ? response.text() : "";
}

/** Shows why the server is not ready, for example because its disk is full. */
export function ReadinessWarning() {
  const reason = useQuery("readiness", fetchNotReadyReason, { intervalMillis: 10_000 }).data;
  if (!reason) return null;

  return (
    <p class="banner" role="alert">
      <Status tone="bad">Triflow is not ready. Data may be out of date.</Status>
      <span class="muted">{reason}</span>
    </p>
  );
}
