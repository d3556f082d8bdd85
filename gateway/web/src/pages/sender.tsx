import { ingestion } from "../api";
import type { Quality, RefusedItem, Sender } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { useLoad } from "../load";
import { refusalWords } from "../model/arrival";
import { indentJson } from "../model/json";
import { formatCount, formatShare } from "../model/number";
import { batchesText, refusedItems, senderId, senderOf } from "../model/sender";
import { durationMillis, formatDuration, millis } from "../model/time";
import { signalWords } from "../model/words";
import { Ago, Copy, Figure, Known, Page, Section } from "../parts/page";
import { Silent } from "../parts/silent";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { useAddress } from "../router";

/** Statistics, data quality and rejections for one sender. */
export function SenderPage() {
  const key = senderOf(useAddress().query);
  const id = senderId(key);
  const loaded = useLoad(
    `sender ${id}`,
    async (signal) => {
      const { signal: only, tenant, service } = key;
      const { senders, coverage } = await ingestion.listSenders(
        { signal: only, tenant, service, pageSize: 1000 },
        { signal },
      );
      return { sender: senders.find((s) => senderId(s) === id), coverage };
    },
    { every: 5000 },
  );
  return (
    <Page title={key.service || "Sender"} crumb={{ href: "/ingestion", label: "Ingestion" }}>
      <Show of={loaded}>
        {({ sender, coverage }) => (
          <>
            <Silent of={coverage} />
            {sender ? (
              <Content of={sender} />
            ) : (
              <Empty title="Sender not found">
                It has sent no data since startup, or was evicted by more recent senders.{" "}
                <a href="/ingestion">All senders</a>
              </Empty>
            )}
          </>
        )}
      </Show>
    </Page>
  );
}

function Content({ of: s }: { of: Sender }) {
  const lag = (of: "p50" | "p99") => (s.lag && s.lag.items > 0n ? durationMillis(s.lag[of]) : undefined);
  const refused = refusedItems(s.refused);
  return (
    <>
      <dl class="figures">
        <Figure label="Signal" note={`tenant ${s.tenant}`}>
          {signalWords[s.signal]}
        </Figure>
        <Figure label="Accepted" note={batchesText(s.batches)}>
          {formatCount(s.accepted)}
        </Figure>
        <Figure label="Rejected" note={refused > 0n ? "see reasons below" : "\u00a0"}>
          <span class={refused > 0n ? "tone-bad" : undefined}>{formatCount(refused)}</span>
        </Figure>
        <Figure label="Lag (p50)" note="from event time to receipt">
          <Known full of={lag("p50")} show={formatDuration} />
        </Figure>
        <Figure label="Lag (p99)" note="over the last few minutes">
          <Known full of={lag("p99")} show={formatDuration} />
        </Figure>
        {s.ahead > 0n && (
          <Figure label="Future timestamps" note="sender clock is ahead">
            <span class="tone-bad">{formatCount(s.ahead)}</span>
          </Figure>
        )}
        <Figure label="Last batch" note={<First ms={millis(s.firstTime)} />}>
          <Ago ms={millis(s.lastTime)} />
        </Figure>
      </dl>
      <Section title="Source">
        <dl class="parameters">
          <Fact name="Address">{s.address}</Fact>
          <Fact name="SDK">{s.sdk || "not reported"}</Fact>
          <Fact name="Credential">{s.credential ? `${s.credential} (SHA-256 prefix)` : "none"}</Fact>
        </dl>
      </Section>
      <QualitySection of={s.quality} />
      <Section title="Rejections" flush note="Since startup">
        {s.refused.length === 0 ? (
          <Empty title="No rejected items" />
        ) : (
          <Table
            label="Rejections by reason"
            rows={[...s.refused].sort((a, b) => Number(b.items - a.items))}
            id={(r) => r.reason}
            columns={[
              { title: "Reason", width: "130px", cell: (r) => <code>{r.reason}</code> },
              { title: "Description", cell: (r) => refusalWords[r.reason] },
              { title: "Items", right: true, width: "90px", cell: (r) => formatCount(r.items) },
            ]}
          />
        )}
      </Section>
      {s.sample && <Sample of={s.sample} />}
    </>
  );
}

function First({ ms }: { ms: number }) {
  return (
    <>
      first seen <Ago ms={ms} />
    </>
  );
}

function Fact({ name, children }: { name: string; children: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

function QualitySection({ of: q }: { of: Quality | undefined }) {
  return (
    <Section title="Quality">
      <dl class="figures">
        <Figure
          label="Completeness"
          note="sequenced spans received, or traces without missing spans"
        >
          <Known full of={q?.completeness} show={formatShare} />
        </Figure>
        <Figure label="Accuracy" note="items without errors or invalid values">
          <Known full of={q?.accuracy} show={formatShare} />
        </Figure>
        <Figure label="Timeliness" note="median time from event to processing">
          <Known full of={q?.timelinessSeconds} show={(v) => formatDuration(v * 1000)} />
        </Figure>
        <Figure
          label="Consistency"
          note="sequenced batches or traces without conflicts"
        >
          <Known full of={q?.consistency} show={formatShare} />
        </Figure>
      </dl>
    </Section>
  );
}

/** The most recently rejected item, with its error and its path in the request. */
function Sample({ of: item }: { of: RefusedItem }) {
  return (
    <Section title="Latest rejected item" note={<Ago ms={millis(item.time)} />}>
      <div class="sample">
        <dl class="parameters">
          <Fact name="Reason">{`${item.reason}: ${refusalWords[item.reason] ?? "unknown reason"}`}</Fact>
          <div>
            <dt>Path</dt>
            <dd>{item.path ? <code>{item.path}</code> : <span class="dim">entire request</span>}</dd>
          </div>
          <Fact name="Error">{item.text}</Fact>
        </dl>
        {item.item === "" ? (
          <p class="dim">The item could not be decoded.</p>
        ) : (
          <div>
            <div class="command-head">
              <h3>Payload</h3>
              <Copy value={item.item} label="item" shown="copy" />
            </div>
            <pre class="item">{indentJson(item.item)}</pre>
          </div>
        )}
      </div>
    </Section>
  );
}
