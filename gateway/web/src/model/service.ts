/** The parts of a service ID such as "api,namespace=shop,environment=prod". */
export type ServiceParts = { name: string; namespace: string; environment: string };

// Commas within a part are doubled.
const part = "((?:[^,]|,,)*)";
const idPattern = new RegExp(`^${part}(?:,namespace=${part})?(?:,environment=${part})?$`);

/** Splits a service ID. Text that is not an ID is returned as the name. */
export function parseServiceId(id: string): ServiceParts {
  const [, name = id, namespace = "", environment = ""] = (idPattern.exec(id) ?? []).map((text) =>
    text?.replaceAll(",,", ","),
  );

  return { name, namespace, environment };
}

/** Joins the parts of a service ID. */
export function formatServiceId({ name, namespace, environment }: ServiceParts): string {
  const escapeCommas = (text: string) => text.replaceAll(",", ",,");

  let id = escapeCommas(name);
  if (namespace) id += `,namespace=${escapeCommas(namespace)}`;
  if (environment) id += `,environment=${escapeCommas(environment)}`;
  return id;
}

/** Returns the namespace and environment for display, such as "shop, prod", or "". */
export function serviceQualifiers(id: string): string {
  const { namespace, environment } = parseServiceId(id);
  return [namespace, environment].filter(Boolean).join(", ");
}

/** Returns a service ID as plain text for display, such as "api (shop, prod)". */
export function serviceLabel(id: string): string {
  const { name } = parseServiceId(id);
  const qualifiers = serviceQualifiers(id);
  return qualifiers ? `${name} (${qualifiers})` : name;
}

/** Returns the path of a service's page. */
export function serviceHref(id: string): string {
  return `/services/${encodeURIComponent(id)}`;
}

/** Returns the service ID of a series, which has the label service_id only if that is not its name. */
export function seriesServiceId(series: { labels: Record<string, string> } | undefined): string {
  return series?.labels.service_id ?? series?.labels.service ?? "";
}

/** Returns an ID of the entities API for display: "pod api-0" for "pod:shop/api-0". */
export function entityLabel(id: string): string {
  const [, kind, path = id] = /^(\w+):(.*)$/s.exec(id) ?? [];
  const name = path.split("/").at(-1)!.replaceAll("%2F", "/").replaceAll("%25", "%");

  return kind && ["pod", "container", "host", "workload", "instance"].includes(kind)
    ? `${kind} ${name}`
    : serviceLabel(name);
}
