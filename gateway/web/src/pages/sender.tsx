import { ingestion } from "../api";
import { CopyButton, OptionalNumber, Page, RelativeTime, Section, Stat } from "../components/page";
import { PartialResultsWarning } from "../components/partial-results";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { Quality, RejectedItem, Sender } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { rejectionLabels } from "../model/ingestion";
import { indentJson } from "../model/json";
import { signalLabels } from "../model/labels";
import { formatCount, formatPercent } from "../model/number";
import { batchesText, parseSenderKey, rejectedItems, senderId } from "../model/sender";
import { serviceLabel } from "../model/service";
import { durationMillis, formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { useRoute } from "../router";

/** Statistics, data quality and rejections for one sender. */
export function SenderPage() {
  const key = parseSenderKey(useRoute().query);
  const id = senderId(key);

  const result = useQuery(
    `sender ${id}`,
    async (signal) => {
      const { signal: signalType, tenant, serviceId: service } = key;

      const { senders, coverage } = await ingestion.listSenders(
        { signal: signalType, tenant, service, pageSize: 1000 },
        { signal },
      );

      return { sender: senders.find((s) => senderId(s) === id), coverage };
    },
    { intervalMillis: 5000 },
  );

  return (
    <Page title={serviceLabel(key.serviceId) || "Sender"} breadcrumb={{ href: "/ingestion", label: "Ingestion" }}>
      <QueryView query={result}>
        {({ sender, coverage }) => (
          <>
            <PartialResultsWarning coverage={coverage} />
            {sender ? (
              <Content sender={sender} />
            ) : (
              <Empty title="Sender not found">
                It has sent no data since startup, or was evicted by more recent senders.{" "}
                <a href="/ingestion">All senders</a>
              </Empty>
            )}
          </>
        )}
      </QueryView>
    </Page>
  );
}

function Content({ sender: s }: { sender: Sender }) {
  const lag = (quantile: "p50" | "p99") => (s.lag && s.lag.items > 0n ? durationMillis(s.lag[quantile]) : undefined);
  const rejected = rejectedItems(s.rejected);

  return (
    <>
      <dl class="stats">
        <Stat label="Signal" note={`tenant ${s.tenant}`}>
          {signalLabels[s.signal]}
        </Stat>
        <Stat label="Accepted" note={batchesText(s.batches)}>
          {formatCount(s.accepted)}
        </Stat>
        <Stat label="Rejected" note={rejected > 0n ? "see reasons below" : "\u00a0"}>
          <span class={rejected > 0n ? "tone-bad" : undefined}>{formatCount(rejected)}</span>
        </Stat>
        <Stat label="Lag (p50)" note="from event time to receipt">
          <OptionalNumber verbose value={lag("p50")} format={formatDuration} />
        </Stat>
        <Stat label="Lag (p99)" note="over the last few minutes">
          <OptionalNumber verbose value={lag("p99")} format={formatDuration} />
        </Stat>
        {s.futureItems > 0n && (
          <Stat label="Future timestamps" note="sender clock is ahead">
            <span class="tone-bad">{formatCount(s.futureItems)}</span>
          </Stat>
        )}
        <Stat label="Last batch" note={<FirstSeen ms={millis(s.firstTime)} />}>
          <RelativeTime ms={millis(s.lastTime)} />
        </Stat>
      </dl>
      <Section title="Source">
        <dl class="parameters">
          <Field name="Address">{s.address}</Field>
          <Field name="SDK">{s.sdk || "not reported"}</Field>
          <Field name="Credential">{s.credential ? `${s.credential} (SHA-256 prefix)` : "none"}</Field>
        </dl>
      </Section>
      <QualitySection quality={s.quality} />
      <Section title="Rejections" flush note="Since startup">
        {s.rejected.length === 0 ? (
          <Empty title="No rejected items" />
        ) : (
          <Table
            label="Rejections by reason"
            rows={[...s.rejected].sort((a, b) => Number(b.items - a.items))}
            id={(r) => r.reason}
            columns={[
              { title: "Reason", width: "130px", cell: (r) => <code>{r.reason}</code> },
              { title: "Description", cell: (r) => rejectionLabels[r.reason] },
              { title: "Items", alignRight: true, width: "90px", cell: (r) => formatCount(r.items) },
            ]}
          />
        )}
      </Section>
      {s.sample && <Sample item={s.sample} />}
    </>
  );
}

function FirstSeen({ ms }: { ms: number }) {
  return (
    <>
      first seen <RelativeTime ms={ms} />
    </>
  );
}

function Field({ name, children }: { name: string; children: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

function QualitySection({ quality: q }: { quality: Quality | undefined }) {
  return (
    <Section title="Quality">
      <dl class="stats">
        <Stat label="Completeness" note="sequenced spans received, or traces without missing spans">
          <OptionalNumber verbose value={q?.completeness} format={formatPercent} />
        </Stat>
        <Stat label="Accuracy" note="items without errors or invalid values">
          <OptionalNumber verbose value={q?.accuracy} format={formatPercent} />
        </Stat>
        <Stat label="Timeliness" note="median time from event to processing">
          <OptionalNumber verbose value={q?.timelinessSeconds} format={(v) => formatDuration(v * 1000)} />
        </Stat>
        <Stat label="Consistency" note="sequenced batches or traces without conflicts">
          <OptionalNumber verbose value={q?.consistency} format={formatPercent} />
        </Stat>
      </dl>
    </Section>
  );
}

/** The most recently rejected item, with its error and its path in the request. */
function Sample({ item }: { item: RejectedItem }) {
  return (
    <Section title="Latest rejected item" note={<RelativeTime ms={millis(item.time)} />}>
      <div class="sample">
        <dl class="parameters">
          <Field name="Reason">{`${item.reason}: ${rejectionLabels[item.reason] ?? "unknown reason"}`}</Field>
          <div>
            <dt>Path</dt>
            <dd>{item.path ? <code>{item.path}</code> : <span class="muted">entire request</span>}</dd>
          </div>
          <Field name="Error">{item.text}</Field>
        </dl>
        {item.item === "" ? (
          <p class="muted">The item could not be decoded.</p>
        ) : (
          <div>
            <div class="command-head">
              <h3>Payload</h3>
              <CopyButton value={item.item} label="item" text="copy" />
            </div>
            <pre class="item">{indentJson(item.item)}</pre>
          </div>
        )}
      </div>
    </Section>
  );
}
