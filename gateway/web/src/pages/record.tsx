import { logs } from "../api";
import type { LogRecord } from "../gen/triflow/logs/v1/logs_pb";
import { useLoad } from "../load";
import { attributes } from "../model/attributes";
import { withAttribute } from "../model/search";
import { formatMoment, millis } from "../model/time";
import { Attributes, type Leads } from "../parts/attributes";
import { Show } from "../parts/states";
import { href, withQuery } from "../router";

export function RecordDetail({ id }: { id: string }) {
  const found = useLoad(`log ${id}`, (signal) => logs.getLog({ id }, { signal }).then((r) => r.log));
  return (
    <section class="record" aria-label="Record">
      <Show of={found} rows={4}>
        {(r) => r && <Whole of={r} />}
      </Show>
    </section>
  );
}

const around = 30_000;

function Whole({ of: r }: { of: LogRecord }) {
  const at = millis(r.time);
  const iso = (ms: number) => new Date(ms).toISOString();
  return (
    <>
      <p class="links">
        <span class="dim">{formatMoment(at)}</span>
        <a href={narrowed({ service: r.service })}>{r.service}</a>
        {r.tenant && <a href={narrowed({ tenant: r.tenant })}>tenant {r.tenant}</a>}
        {r.traceId && <a href={href(`/traces/${r.traceId}`, { span: r.spanId })}>View trace</a>}
        {r.templateId && <a href={narrowed({ template: r.templateId })}>Similar logs</a>}
        <a href={href("/logs", { service: r.service, from: iso(at - around), to: iso(at + around), show: r.id })}>
          Show context
        </a>
      </p>
      <p class="body">{r.body || r.eventName}</p>
      {r.qualityFlags.length > 0 && (
        <p class="tone-warn">Data quality warnings: {r.qualityFlags.map((f) => f.replaceAll("_", " ")).join(", ")}</p>
      )}
      <div class="pair">
        <Attributes title="Attributes" list={attributes(r.attributes)} leads={leads("record")} />
        <Attributes title="Resource" list={attributes(r.resource?.attributes ?? [])} leads={leads("resource")} />
        {(r.scope?.attributes.length ?? 0) > 0 && (
          <Attributes title="Scope" list={attributes(r.scope!.attributes)} leads={leads("scope")} />
        )}
      </div>
      {r.scope?.name && (
        <p class="dim">
          Instrumentation scope: {r.scope.name} {r.scope.version}
        </p>
      )}
    </>
  );
}

/** Returns a Logs URL with additional filters. On the Logs page, existing filters are preserved. */
function narrowed(changes: Record<string, string>): string {
  return location.pathname === "/logs" ? withQuery(changes) : href("/logs", changes);
}

function leads(of: "record" | "resource" | "scope"): Leads {
  const asked = new URLSearchParams(location.search).get("attribute") ?? "";
  const filter = (key: string, value: string) => narrowed({ attribute: withAttribute(asked, key, value) });
  return {
    same: (a) => filter(a.key, a.value),
    other: (a) => filter(`${a.key}!`, a.value),
    values: (a) => narrowed({ by: `${of}.${a.key}` }),
  };
}
