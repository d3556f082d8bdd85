import { ServiceName } from "./service";

/** A service and operation name. An empty service denotes time not covered by any span. */
export function Operation({ value }: { value: { serviceId: string; operation: string; transitTo?: string } }) {
  if (!value.serviceId) return <span class="muted">idle time</span>;

  return (
    <>
      <strong>
        <ServiceName id={value.serviceId} />
      </strong>{" "}
      {value.operation}
      {value.transitTo && <span class="muted"> (network or queueing to {value.transitTo})</span>}
    </>
  );
}
