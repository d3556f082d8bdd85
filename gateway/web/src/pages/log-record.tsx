import { logs } from "../api";
import { type AttributeLinks, Attributes } from "../components/attributes";
import { QueryView } from "../components/states";
import type { LogRecord } from "../gen/triflow/logs/v1/logs_pb";
import { attributes } from "../model/attributes";
import { logText } from "../model/log";
import { absolute } from "../model/range";
import { attributeCondition, condition, narrow } from "../model/search";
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
        <a href={newSearchHref(r, condition("service", r.serviceId))}>{serviceLabel(r.serviceId)}</a>
        {r.instance && <span class="muted">Instance {r.instance}</span>}
        {r.traceId && <a href={href(`/traces/${r.traceId}`, { span: r.spanId })}>View trace</a>}
        {r.templateId && <a href={newSearchHref(r, `template=${r.templateId}`)}>Similar logs</a>}
        <a
          href={href("/logs", {
            q: condition("service", r.serviceId),
            from: iso(at - contextMillis),
            to: iso(at + contextMillis),
            show: r.id,
          })}
        >
          Show context
        </a>
      </p>
      <p class="body">{logText(r)}</p>
      {r.parameters.length > 0 && (
        <p class="muted">
          Parameters of <code>{r.template}</code>: {r.parameters.join(", ")}
        </p>
      )}
      {r.qualityFlags.length > 0 && (
        <p class="tone-warn">Data quality warnings: {r.qualityFlags.map((f) => f.replaceAll("_", " ")).join(", ")}</p>
      )}
      <div class="two-columns">
        <Attributes title="Attributes" list={attributes(r.attributes)} links={attributeLinks(r)} />
        <Attributes title="Resource" list={attributes(r.resource?.attributes ?? [])} links={attributeLinks(r)} />
        {(r.scope?.attributes.length ?? 0) > 0 && (
          <Attributes title="Scope" list={attributes(r.scope!.attributes)} links={attributeLinks(r)} />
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

/** Returns a Logs URL. On the Logs page it keeps the other parameters, and elsewhere it covers the record. */
function filteredLogsHref(record: LogRecord, changes: Record<string, string>): string {
  return location.pathname === "/logs" ? withQuery(changes) : href("/logs", { ...changes, ...around(record) });
}

const newSearchHref = (record: LogRecord, q: string) => filteredLogsHref(record, { q, show: "" });

/** Returns the hour around a record. */
const around = ({ time }: LogRecord) => absolute({ from: millis(time) - 1_800_000, to: millis(time) + 1_800_000 });

function attributeLinks(record: LogRecord): AttributeLinks {
  const current = new URLSearchParams(location.search).get("q") ?? "";
  const filter = (added: string) => filteredLogsHref(record, { q: narrow(current, added) });

  return {
    include: (a) => filter(attributeCondition(a.key, a.value)),
    exclude: (a) => filter(attributeCondition(a.key, a.value, "!=")),
    groupBy: (a) => filteredLogsHref(record, { by: a.key, view: "" }),
  };
}
