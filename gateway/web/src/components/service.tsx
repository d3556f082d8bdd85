import { parseServiceId, serviceQualifiers } from "../model/service";

/** Shows the name of a service, followed by its namespace and environment if it has any. */
export function ServiceName({ id }: { id: string }) {
  const [system, ...place] = parseServiceId(id).name.split(/(?<=@)/);
  const qualifiers = serviceQualifiers(id);

  return (
    <>
      {system}
      {place.length > 0 && <wbr />}
      {place}
      {qualifiers && <span class="muted"> ({qualifiers})</span>}
    </>
  );
}
