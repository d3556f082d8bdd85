/** A service and operation name. An empty service denotes time not covered by any span. */
export function Operation({ of }: { of: { service: string; operation: string } }) {
  if (!of.service) return <span class="dim">idle time</span>;
  return (
    <>
      <strong>{of.service}</strong> {of.operation}
    </>
  );
}
