/** A service and operation name. An empty service denotes time not covered by any span. */
export function Operation({ value }: { value: { service: string; operation: string; transitTo?: string } }) {
  if (!value.service) return <span class="muted">idle time</span>;
  return (
    <>
      <strong>{value.service}</strong> {value.operation}
      {value.transitTo && <span class="muted"> (network or queueing to {value.transitTo})</span>}
    </>
  );
}
