import { ServiceFilter, UnknownService, useResolvedFilter } from "../components/entity-picker";
import { DateTime, Page, Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { StatusIcon } from "../components/status";
import { type Column, Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { Change } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { changeLabel } from "../model/changes";
import { last } from "../model/range";
import { serviceHref } from "../model/service";
import { millis } from "../model/time";
import { useTimeRange } from "../range";
import { href, useRoute } from "../router";
import { type ChangeList, useChanges } from "./change-sources";

/** Lists the deploys, Kubernetes edits and other changes of all services, or of one. */
export function ChangesPage() {
  const range = useTimeRange(last("6h"));
  const service = useRoute().query.get("service") ?? "";

  // Some sources are filtered in the browser, which does not know labels and aliases.
  const changes = useChanges(useResolvedFilter(service).value, range);

  return (
    <Page
      title="Changes"
      actions={
        <>
          <ServiceFilter value={service} />
          <TimeRangePicker range={range} />
        </>
      }
    >
      <UnknownService name={service} />
      <Section title="Changes" flush note="Newest first">
        <QueryView query={changes} rows={6}>
          {(list) => <ChangeTable list={list} step={50} showService />}
        </QueryView>
      </Section>
    </Page>
  );
}

const serviceColumn: Column<Change> = {
  title: "Service",
  width: "220px",
  cell: ({ service, serviceId }) =>
    serviceId ? (
      <a class="name" href={href(serviceHref(serviceId))}>
        <ServiceName id={serviceId} />
      </a>
    ) : (
      <span class="name">{service || "–"}</span>
    ),
};

/** A list of changes that grows by step rows at a time. */
export function ChangeTable({ list, step, showService }: { list: ChangeList; step: number; showService?: boolean }) {
  const columns: Column<Change>[] = [
    {
      title: "Change",
      cell: (c) => (
        <span class="name">
          <strong>{changeLabel(c)}</strong> <span class="muted">{details(c)}</span>
        </span>
      ),
    },
    ...(showService ? [serviceColumn] : []),
    { title: "Time", width: "170px", cell: (c) => <DateTime ms={millis(c.time)} /> },
  ];

  return (
    <>
      {list.warnings.map((warning) => (
        <p key={warning} class="list-warning" role="status">
          <StatusIcon tone="warn" /> {warning}
        </p>
      ))}
      {list.changes.length === 0 ? (
        <Empty title="No changes in this time range" />
      ) : (
        <IncrementalList rows={list.changes} step={step}>
          {(rows) => <Table label="Changes" rows={rows} id={(c) => String(rows.indexOf(c))} columns={columns} />}
        </IncrementalList>
      )}
    </>
  );
}

function details({ version, previousVersion, instance, description, manager, actor }: Change): string {
  const from = description.includes(previousVersion) ? "" : `from ${previousVersion}`;
  // The instance of a deploy is only the first one of its rollout.
  const parts = [from, !version && instance, description];
  return [...parts, manager && `by ${manager}`, actor && `reported by ${actor}`].filter(Boolean).join(" · ");
}
