import { parseServiceId, serviceQualifiers } from "../model/service";

/** Shows the name of a service, followed by its namespace and environment if it has any. */
export function ServiceName({ id }: { id: string }) {
  const qualifiers = serviceQualifiers(id);

  return (
    <>
      {parseServiceId(id).name}
      {qualifiers && <span class="muted"> ({qualifiers})</span>}
    </>
  );
}
