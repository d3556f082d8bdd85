import { assembly } from "../../api";
import { EntityKind } from "../../gen/triflow/assembly/v1/entity_pb";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { entryId, senderId, type Telemetry } from "../../model/investigation";
import type { Bounds } from "../../model/range";
import { timestamp } from "../../model/time";
import { useQuery } from "../../query";
import { incidentRange } from "./links";

/** Returns which data exists for the searches of an incident. While that is unknown, it is assumed to exist. */
export function useTelemetry(incident: Incident): Telemetry {
  const range = incidentRange(incident);
  const ofEntry = useServiceSignals(entryId(incident), range);
  const ofSender = useServiceSignals(senderId(incident), range);

  return { hasTraces: ofEntry?.includes("traces") ?? true, hasLogs: ofSender?.includes("logs") ?? true };
}

/** Returns which of "logs", "metrics" and "traces" a service sent in a range, or undefined if that is unknown. */
function useServiceSignals(id: string, { from, to }: Bounds): string[] | undefined {
  // The key omits the end, which advances with each update of an open incident.
  const result = useQuery(
    id && `signals of ${id} ${from}`,
    (signal) =>
      assembly.listEntities(
        { kind: EntityKind.SERVICE, service: id, startTime: timestamp(from), endTime: timestamp(to) },
        { signal },
      ),
    { intervalMillis: 30_000 },
  );

  return result.data?.entities.find((e) => e.kind === EntityKind.SERVICE && e.serviceIds.includes(id))?.signals;
}
