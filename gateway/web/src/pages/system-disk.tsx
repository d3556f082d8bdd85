import { disk } from "../api";
import { Section, Stat } from "../components/page";
import { QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { RetentionLimit, type StoreRetention, type Volume } from "../gen/triflow/gateway/v1/disk_pb";
import { durationMillis, formatDuration } from "../model/time";
import { useQuery } from "../query";

const storeLabels: Record<string, [name: string, sizeFlag: string]> = {
  logs: ["Logs", "--logs-max-bytes"],
  metrics: ["Metrics", "--anomaly-series-bytes"],
  traces: ["Traces", "--assembly-max-store-bytes"],
};

// Volumes and size limits are set in binary units.
function formatSize(bytes: bigint): string {
  const [unit, unitBytes] = bytes < 2n ** 30n ? ["MiB", 2 ** 20] : ["GiB", 2 ** 30];
  return `${(Number(bytes) / unitBytes).toLocaleString("en-US", { maximumFractionDigits: 1 })} ${unit}`;
}

/** The volume of each process, and the retention that results for its telemetry stores. */
export function Disk() {
  const list = useQuery("disk", (signal) => disk.listVolumes({}, { signal }), { intervalMillis: 5000 });

  return (
    <Section title="Disk" flush note="Beyond the budget, the largest store deletes its oldest data">
      <QueryView query={list} rows={4}>
        {(data) => (
          <>
            {data.volumes.map((v) => (
              <ProcessVolume key={`${v.service} ${v.address}`} volume={v} />
            ))}
          </>
        )}
      </QueryView>
    </Section>
  );
}

function ProcessVolume({ volume }: { volume: Volume }) {
  const name = volume.service === "all" ? "triflow all" : volume.service;
  const hasStores = volume.stores.length > 0;

  return (
    <div class="system-process">
      <dl class="stats">
        <Stat label="Process" note={volume.address}>
          {name}
        </Stat>
        {!volume.error && (
          <>
            <Stat label="Volume">{formatSize(volume.totalBytes)}</Stat>
            <Stat label="Free" note={`Full below ${formatSize(volume.headroomBytes)}`}>
              {formatSize(volume.freeBytes)}
            </Stat>
          </>
        )}
        {hasStores && (
          <Stat label="Budget" note="For all stores">
            {formatSize(volume.budgetBytes)}
          </Stat>
        )}
      </dl>
      {volume.error && (
        <p>
          <Status tone="bad">Unreachable</Status> {volume.error}
        </p>
      )}
      {volume.full && (
        <p role="status">
          <Status tone="bad">Disk is full</Status> Recent telemetry and other files leave too little space. Enlarge the
          volume or remove other files.
        </p>
      )}
      {hasStores && <Stores stores={volume.stores} label={`Stores of ${name} ${volume.address}`} />}
    </div>
  );
}

function Stores({ stores, label }: { stores: StoreRetention[]; label: string }) {
  return (
    <Table
      label={label}
      rows={stores}
      id={(s) => s.name}
      columns={[
        { title: "Store", width: "180px", cell: (s) => <strong>{storeLabels[s.name]?.[0] ?? s.name}</strong> },
        { title: "Limited by", cell: (s) => <LimitedBy store={s} /> },
        { title: "Oldest data", alignRight: true, width: "120px", cell: formatOldestAge },
        {
          title: "Retention",
          alignRight: true,
          hideSmall: true,
          width: "100px",
          cell: (s) => formatDuration(durationMillis(s.retention)),
        },
        { title: "Used", alignRight: true, hideSmall: true, width: "100px", cell: (s) => formatSize(s.usedBytes) },
      ]}
    />
  );
}

function formatOldestAge(store: StoreRetention): string {
  const ageMillis = durationMillis(store.oldestAge);
  return ageMillis > 0 ? formatDuration(ageMillis) : "–";
}

function LimitedBy({ store }: { store: StoreRetention }) {
  switch (store.limitedBy) {
    case RetentionLimit.DISK:
      return <Status tone="warn">Disk space</Status>;
    case RetentionLimit.SIZE:
      return (
        <>
          Size limit of {formatSize(store.maxBytes)} <code>{storeLabels[store.name]?.[1]}</code>
        </>
      );
    default:
      return <span class="muted">Retention</span>;
  }
}
