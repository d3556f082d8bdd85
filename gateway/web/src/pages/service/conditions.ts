// The search conditions for the telemetry of a service or dependency.

import { type GetServiceResponse, NodeKind } from "../../gen/triflow/assembly/v1/assembly_pb";
import { dependencyCondition } from "../../model/promql";
import { condition } from "../../model/search";
import { parseServiceId } from "../../model/service";

/** Returns the condition that selects the spans or records of a node. Those of a dependency belong to its callers. */
export function ownCondition({ service, callers }: GetServiceResponse): string {
  if (service?.kind === NodeKind.SERVICE || callers.length === 0) return condition("service", service?.id ?? "");
  const names = new Set(callers.map((e) => condition("service", parseServiceId(e.clientId).name)));
  return names.size === 1 ? [...names].join() : `(${[...names].join(" OR ")})`;
}

/** Returns the search condition for the spans of a service, or for the calls to a dependency. */
export function spanCondition(data: GetServiceResponse): string {
  const { name = "", kind = NodeKind.SERVICE } = data.service ?? {};
  return kind === NodeKind.SERVICE ? ownCondition(data) : `${ownCondition(data)} ${dependencyCondition(name, kind)}`;
}
