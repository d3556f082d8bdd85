import { assembly } from "../api";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { type Column, Table } from "../components/table";
import type { Charge, EntryOperation } from "../gen/triflow/assembly/v1/assembly_pb";
import { hasOwnerPage, type OwnerTotal, partLabel, perRequest, sumByOwner } from "../model/charges";
import { assignHues } from "../model/colors";
import { formatCount, formatPercent, formatShort } from "../model/number";
import { refreshMillis, statisticsTimes } from "../model/range";
import { serviceHref, serviceLabel } from "../model/service";
import { formatDuration } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { href } from "../router";

/** The charges of the requests that enter at a service, and its share of those that enter elsewhere. */
export function Charges({ id, range }: { id: string; range: PageRange }) {
  const result = useQuery(`charges ${id} ${range.key}`, (signal) => fetchCharges(id, range, signal), {
    intervalMillis: refreshMillis(range, 10_000),
  });

  return (
    <Section title="Where requests spend time" flush>
      <QueryView query={result} rows={3}>
        {({ entries, shares, truncated }) => (
          <>
            {entries.length + shares.length === 0 && <Empty title="No charges in this time range" />}
            {entries.length > 0 && <Entries entries={entries} />}
            {shares.length > 0 && <Shares id={id} shares={shares} />}
            {truncated && <p class="table-note">The operations or charges with the least time are omitted.</p>}
          </>
        )}
      </QueryView>
    </Section>
  );
}

/** The charges to one owner in an entry operation of another service. */
type Share = { entry: EntryOperation; total: OwnerTotal };

async function fetchCharges(id: string, range: PageRange, signal: AbortSignal) {
  const times = statisticsTimes(range, Date.now());

  const [own, charged] = await Promise.all([
    assembly.listCharges({ service: id, ...times }, { signal }),
    assembly.listCharges({ owner: id, ...times }, { signal }),
  ]);

  const shares: Share[] = [];
  for (const entry of charged.entries) {
    const total = sumByOwner(entry).find((t) => t.ownerId === id);
    if (total && entry.serviceId !== id) shares.push({ entry, total });
  }

  shares.sort((a, b) => b.total.seconds - a.total.seconds);
  return { entries: own.entries, shares, truncated: own.truncated || charged.truncated };
}

const entryKey = (entry: EntryOperation) => `${entry.serviceId} ${entry.spanKind} ${entry.spanName}`;

const formatMean = (entry: EntryOperation, seconds: number) => formatDuration(1000 * perRequest(entry, seconds));

function Entries({ entries }: { entries: EntryOperation[] }) {
  const hues = assignHues(entries.flatMap((entry) => entry.charges.map((c) => c.ownerId)));

  return (
    <IncrementalList rows={entries} step={3}>
      {(rows) => rows.map((entry) => <Entry key={entryKey(entry)} entry={entry} hues={hues} />)}
    </IncrementalList>
  );
}

function entrySummary(entry: EntryOperation): string {
  const unit = entry.requests === 1n ? "request" : "requests";
  const parts = [`${formatCount(entry.requests)} ${unit}`, `${formatCount(entry.failed)} failed`];
  if (entry.rejected > 0n) parts.push(`${formatCount(entry.rejected)} rejected`);
  if (entry.timedRequests > 0n) parts.push(`mean ${formatMean(entry, entry.seconds)}`);
  return parts.join(", ");
}

/** The hue of each owner. */
type Hues = Map<string, number>;

function Entry({ entry, hues }: { entry: EntryOperation; hues: Hues }) {
  const columns: Column<Charge>[] = [
    { title: "Owner", cell: (c) => <Owner charge={c} hues={hues} /> },
    { title: "Part", hideSmall: true, cell: partLabel },
    {
      title: "Time per request",
      alignRight: true,
      width: "140px",
      cell: (c) => formatMean(entry, c.seconds),
    },
    { title: "Share", alignRight: true, width: "72px", cell: (c) => formatPercent(c.seconds / entry.seconds) },
    {
      title: "Calls per request",
      alignRight: true,
      width: "140px",
      hideSmall: true,
      cell: (c) => formatShort(perRequest(entry, c.calls)),
    },
    ...outcomeColumns<Charge>((c) => c),
  ];

  if (entry.rejected > 0n)
    columns.push({
      title: "Rejected",
      alignRight: true,
      width: "84px",
      hideSmall: true,
      cell: (c) => count(c.rejected),
    });

  if (entry.charges.some((c) => c.degraded > 0n))
    columns.push({
      title: "Degraded",
      alignRight: true,
      width: "84px",
      hideSmall: true,
      cell: (c) => count(c.degraded),
    });

  return (
    <div class="charges">
      <div class="charges-head">
        <h3>{entry.spanName}</h3>
        <span class="section-note">{entrySummary(entry)}</span>
      </div>
      {entry.seconds > 0 && <OwnerBar entry={entry} hues={hues} />}
      <IncrementalList rows={entry.charges} step={20}>
        {(rows) => (
          <Table
            label={`Charges of ${entry.spanName}`}
            rows={rows}
            id={(c) => `${c.ownerId} ${c.part} ${c.clientId}`}
            columns={columns}
          />
        )}
      </IncrementalList>
    </div>
  );
}

function Owner({ charge, hues }: { charge: Charge; hues: Hues }) {
  const name = <ServiceName id={charge.ownerId} />;

  return (
    <>
      <span class={`charges-swatch hue-${hues.get(charge.ownerId)}`} />
      {hasOwnerPage(charge) ? <a href={href(serviceHref(charge.ownerId))}>{name}</a> : name}
      <span class="charges-part">{partLabel(charge)}</span>
    </>
  );
}

/** A stacked bar of the time of an entry operation by owner. */
function OwnerBar({ entry, hues }: { entry: EntryOperation; hues: Hues }) {
  const totals = sumByOwner(entry).filter((t) => t.seconds > 0);
  const describe = (t: OwnerTotal) => `${serviceLabel(t.ownerId)}: ${formatPercent(t.seconds / entry.seconds)}`;

  return (
    <div class="charges-bar" role="img" aria-label={totals.map(describe).join(", ")}>
      {totals.map((t) => (
        <span
          key={t.ownerId}
          class={`hue-${hues.get(t.ownerId)}`}
          style={{ width: `${(100 * t.seconds) / entry.seconds}%` }}
          title={describe(t)}
        />
      ))}
    </div>
  );
}

function Shares({ id, shares }: { id: string; shares: Share[] }) {
  const title = `Charged to ${serviceLabel(id)}`;

  return (
    <div class="charges">
      <div class="charges-head">
        <h3>{title}</h3>
        <span class="section-note">Requests that enter at other services</span>
      </div>
      <IncrementalList rows={shares} step={10}>
        {(rows) => (
          <Table
            label={title}
            rows={rows}
            id={(s) => entryKey(s.entry)}
            href={(s) => href(serviceHref(s.entry.serviceId))}
            columns={[
              {
                title: "Entry",
                cell: (s) => (
                  <>
                    <span class="name">
                      <ServiceName id={s.entry.serviceId} />
                    </span>{" "}
                    {s.entry.spanName}
                  </>
                ),
              },
              {
                title: "Requests",
                alignRight: true,
                width: "92px",
                hideSmall: true,
                cell: (s) => formatCount(s.entry.requests),
              },
              {
                title: "Time per request",
                alignRight: true,
                width: "140px",
                cell: (s) => formatMean(s.entry, s.total.seconds),
              },
              {
                title: "Share",
                alignRight: true,
                width: "72px",
                cell: (s) => formatPercent(s.total.seconds / s.entry.seconds),
              },
              ...outcomeColumns<Share>((s) => s.total),
            ]}
          />
        )}
      </IncrementalList>
    </div>
  );
}

const count = (n: bigint) => (n > 0n ? <strong>{formatCount(n)}</strong> : <span class="muted">0</span>);

function outcomeColumns<T>(outcomes: (row: T) => { failed: bigint; unfinished: bigint }): Column<T>[] {
  return [
    { title: "Failed", alignRight: true, width: "64px", cell: (row) => count(outcomes(row).failed) },
    {
      title: "Unfinished",
      alignRight: true,
      width: "96px",
      hideSmall: true,
      cell: (row) => count(outcomes(row).unfinished),
    },
  ];
}
