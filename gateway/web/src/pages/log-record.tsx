import { logs } from "../api";
import { type AttributeLinks, Attributes } from "../components/attributes";
import { QueryView } from "../components/states";
import type { LogRecord } from "../gen/triflow/logs/v1/logs_pb";
import { attributes } from "../model/attributes";
import { withAttribute } from "../model/search";
import { serviceLabel } from "../model/service";
import { formatTimestamp, millis } from "../model/time";
import { useQuery } from "../query";
import { href, withQuery } from "../router";

export function RecordDetail({ id }: { id: string }) {
  const found = useQuery(`log ${id}`, (signal) => logs.getLog({ id }, { signal }).then((r) => r.log));
  return (
    <section class="record" aria-label="Record">
      <QueryView query={found} rows={4}>
        {(r) => r && <RecordFields record={r} />}
      </QueryView>
    </section>
  );
}

const contextMillis = 30_000;

function RecordFields({ record: r }: { record: LogRecord }) {
  const at = millis(r.time);
  const iso = (ms: number) => new Date(ms).toISOString();
  return (
    <>
      <p class="links">
        <span class="muted">{formatTimestamp(at)}</span>
        <a href={filteredLogsHref({ service: r.serviceId })}>{serviceLabel(r.serviceId)}</a>
        {r.instance && <span class="muted">Instance {r.instance}</span>}
        {r.traceId && <a href={href(`/traces/${r.traceId}`, { span: r.spanId })}>View trace</a>}
        {r.templateId && <a href={filteredLogsHref({ template: r.templateId })}>Similar logs</a>}
        <a
          href={href("/logs", {
            service: r.serviceId,
            from: iso(at - contextMillis),
            to: iso(at + contextMillis),
            show: r.id,
          })}
        >
          Show context
        </a>
      </p>
      <p class="body">{r.body || r.eventName}</p>
      {r.parameters.length > 0 && (
        <p class="muted">
          Parameters of <code>{r.template}</code>: {r.parameters.join(", ")}
        </p>
      )}
      {r.qualityFlags.length > 0 && (
        <p class="tone-warn">Data quality warnings: {r.qualityFlags.map((f) => f.replaceAll("_", " ")).join(", ")}</p>
      )}
      <div class="two-columns">
        <Attributes title="Attributes" list={attributes(r.attributes)} links={attributeLinks("record")} />
        <Attributes
          title="Resource"
          list={attributes(r.resource?.attributes ?? [])}
          links={attributeLinks("resource")}
        />
        {(r.scope?.attributes.length ?? 0) > 0 && (
          <Attributes title="Scope" list={attributes(r.scope!.attributes)} links={attributeLinks("scope")} />
        )}
      </div>
      {r.scope?.name && (
        <p class="muted">
          Instrumentation scope: {r.scope.name} {r.scope.version}
        </p>
      )}
    </>
  );
}

/** Returns a Logs URL with additional filters. On the Logs page, existing filters are preserved. */
function filteredLogsHref(changes: Record<string, string>): string {
  return location.pathname === "/logs" ? withQuery(changes) : href("/logs", changes);
}

function attributeLinks(source: "record" | "resource" | "scope"): AttributeLinks {
  const current = new URLSearchParams(location.search).get("attribute") ?? "";
  const filter = (key: string, value: string) => filteredLogsHref({ attribute: withAttribute(current, key, value) });
  return {
    include: (a) => filter(a.key, a.value),
    exclude: (a) => filter(`${a.key}!`, a.value),
    groupBy: (a) => filteredLogsHref({ by: `${source}.${a.key}` }),
  };
}
