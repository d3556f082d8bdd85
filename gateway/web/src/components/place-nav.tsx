import type { Place, PlacePage } from "../navigation";
import { href } from "../router";
import { useCaller } from "./auth";

/** Links to the pages of a place that the caller may open. */
export function PlaceNav({ place, current }: { place: Place; current: PlacePage }) {
  const restricted = useCaller()?.clusterAccess === false;
  const pages = place.pages.filter((p) => !(restricted && p.needsClusterAccess));

  return (
    <nav class="place-nav" aria-label={place.label}>
      {pages.map((p) => (
        <a key={p.path} href={href(p.path)} aria-current={p === current ? "page" : undefined}>
          {p.label}
        </a>
      ))}
    </nav>
  );
}
