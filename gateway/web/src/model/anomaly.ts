// Grouping and display text of anomalies.

import { type Anomaly, AnomalyKind } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { entityNames, formatValue, seriesAttributes } from "./series";
import { serviceLabel } from "./service";

const kindLabels: Record<AnomalyKind, string> = {
  [AnomalyKind.UNSPECIFIED]: "Deviation",
  [AnomalyKind.SPIKE]: "Spike",
  [AnomalyKind.LEVEL_SHIFT]: "Level shift",
  [AnomalyKind.DRIFT]: "Drift",
  [AnomalyKind.VARIANCE]: "Variance change",
  [AnomalyKind.FLATLINE]: "Flatline",
  [AnomalyKind.ABSENCE]: "Missing data",
  [AnomalyKind.NEW_TEMPLATE]: "New template",
  [AnomalyKind.VANISHED_TEMPLATE]: "Vanished template",
  [AnomalyKind.BURSTING_TEMPLATE]: "Template burst",
  [AnomalyKind.MISSING_SUCCESSOR]: "Missing successor",
  [AnomalyKind.MULTIVARIATE]: "Multivariate",
};

/** Names the kind of an anomaly. The API calls a short deviation in either direction a spike. */
export function kindLabel({ kind, value, expected }: Anomaly): string {
  return kind === AnomalyKind.SPIKE && value < expected ? "Dip" : kindLabels[kind];
}

export function anomalyHref({ id }: Anomaly): string {
  return `/anomalies/${encodeURIComponent(id)}`;
}

/** Names the service of an anomaly and, if the series has them, its workload, instance and host. */
export function entityLabel(a: Anomaly): string {
  return [serviceLabel(a.serviceId), ...entityNames(a.entities)].join(" · ");
}

/** Groups anomalies by entity label. Services with ongoing anomalies come first, each followed by its instances. */
export function groupByEntity(anomalies: Anomaly[]): [string, Anomaly[]][] {
  const groups = new Map<string, Anomaly[]>();
  for (const a of anomalies) groups.set(entityLabel(a), [...(groups.get(entityLabel(a)) ?? []), a]);
  const services = [...anomalies.filter((a) => !a.endTime), ...anomalies].map((a) => a.serviceId);
  const rank = (rows: Anomaly[]) => services.indexOf(rows[0]!.serviceId);
  return [...groups].sort((a, b) => rank(a[1]) - rank(b[1]) || a[0].localeCompare(b[0], "en", { numeric: true }));
}

/** Reports whether value and expected are measurements of a single series. */
export function hasMeasurement({ kind }: Anomaly): boolean {
  return kind !== AnomalyKind.MULTIVARIATE && kind !== AnomalyKind.ABSENCE;
}

/** Returns the text that distinguishes an anomaly from others of the same entity and series name. */
export function qualifier(a: Anomaly): string {
  if (!a.series) return "";
  const { name, labels } = a.series;
  if (name.startsWith("edge.")) return `from ${serviceLabel(labels.client_id ?? labels.client ?? "")}`;

  const prefersDescription = name.startsWith("log.template.") || !hasMeasurement(a);
  if (a.description && prefersDescription) return a.description;
  return seriesAttributes(a.series, a.entities).join(" · ");
}

/** Formats a value and its baseline: "400 ms, expected 30 ms". */
export function formatChange(m: Pick<Anomaly, "series" | "unit" | "value" | "expected">): string {
  const format = (v: number) => formatValue(m.series?.name ?? "", v, m.unit);
  return `${format(m.value)}, expected ${format(m.expected)}`;
}

/** Formats an attribute combination: "route=/pay, zone=b". */
export function formatCombination({ attributes }: { attributes: Record<string, string> }): string {
  return Object.entries(attributes)
    .map(([name, value]) => (value ? `${name}=${value}` : `${name} not set`))
    .sort()
    .join(", ");
}
