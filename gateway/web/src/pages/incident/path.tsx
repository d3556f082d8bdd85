import { Icon, type IconName } from "../../components/icons";
import { Letter } from "../../components/incident-marks";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { PathNode } from "../../gen/triflow/diagnosis/v1/view_pb";
import { pluralize } from "../../model/labels";
import { serviceHref } from "../../model/service";
import { candidateLetter, fitNames, markOf, viewOf } from "../../model/view";
import { hrefDuring } from "./links";

const icons: Record<string, IconName> = {
  clients: "clients",
  database: "database",
  queue: "queue",
  external: "external",
};

/** The characters that fit beside the icon of a node, and the room that the line and the word "work" take of them. */
const lineCharacters = 42;
const workingCharacters = 6;

/** The entities from the affected requests to the cause, with the calls between them. */
export function Path({ incident }: { incident: Incident }) {
  const { path, candidates } = viewOf(incident);
  if (path.length === 0) return null;

  // The last node has room below it for the dependencies that still work.
  const last = path.at(-1)!;
  const title = candidates.length > 1 ? "Path to the suspects" : "Path to the cause";

  return (
    <section class="path" aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        <a class="text-action is-end" href={hrefDuring(incident, "/map")}>
          Map
        </a>
      </div>
      <ol>
        {path.map((node, i) => (
          <li key={i}>
            {i > 0 && <Calls node={node} />}
            <Entity node={node === last ? { ...node, working: [] } : node} incident={incident} />
          </li>
        ))}
        {last.working.length > 0 && <Beyond names={last.working} />}
      </ol>
    </section>
  );
}

function Beyond({ names }: { names: string[] }) {
  return (
    <li>
      <p class="path-calls mark-usual">Calls still work</p>
      <div class="path-node is-beyond">
        <span class="path-tile">
          <Icon name="check" />
        </span>
        <span class="path-name" title={names.join(", ")}>
          {fitNames(names, lineCharacters)}
        </span>
      </div>
    </li>
  );
}

function Calls({ node: { figure, caption, tone, omitted } }: { node: PathNode }) {
  return (
    <p class={`path-calls mark-${markOf(tone)}`}>
      <span>
        {omitted > 0 && `via ${pluralize(omitted, "service")}${figure || caption ? ": " : ""}`}
        <b class="figure num">{figure}</b> {caption}
      </span>
    </p>
  );
}

function Entity({
  node: { entity, entityId, kind, candidate, working },
  incident,
}: {
  node: PathNode;
  incident: Incident;
}) {
  const { candidates, certaintyLabel } = viewOf(incident);
  const isTie = candidates.length > 1;
  const role = isTie ? "is-candidate" : "is-cause";
  const names = working.join(", ");

  return (
    <div class={candidate > 0 ? `path-node ${role}` : "path-node"}>
      <span class="path-tile">
        <Icon name={icons[kind] ?? "service"} />
      </span>
      <a class="path-name" title={entity} href={entityId ? hrefDuring(incident, serviceHref(entityId)) : undefined}>
        {entity}
      </a>{" "}
      {candidate > 0 &&
        (isTie ? (
          <Letter>{candidateLetter(candidate - 1)}</Letter>
        ) : (
          <span class="path-role">{certaintyLabel}</span>
        ))}{" "}
      {names && (
        <span class="path-working" title={`Still works: ${names}`}>
          <span>{fitNames(working, lineCharacters - entity.length - workingCharacters)}</span>{" "}
          {working.length > 1 ? "work" : "works"}
          <Icon name="check" />
        </span>
      )}
    </div>
  );
}
