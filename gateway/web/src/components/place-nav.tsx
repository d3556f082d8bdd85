import type { Place, PlacePage } from "../navigation";
import { useQuery } from "../query";
import { href } from "../router";
import { useCaller, useIsMultiTenant } from "./auth";

async function countVoters(signal: AbortSignal): Promise<number> {
  const { sampling } = await import("../sampling");
  return (await sampling.getCluster({}, { signal })).voters.length;
}

/** Links to the pages of a place that apply to this installation and caller. */
export function PlaceNav({ place, current }: { place: Place; current: PlacePage }) {
  return (
    <nav class="place-nav" aria-label={place.label}>
      {place.pages.map((page) => {
        const Link = page.needs && page !== current ? conditionalLinks[page.needs] : PageLink;
        return <Link key={page.path} page={page} isCurrent={page === current} />;
      })}
    </nav>
  );
}

interface LinkProps {
  page: PlacePage;
  isCurrent: boolean;
}

function PageLink({ page, isCurrent }: LinkProps) {
  return (
    <a href={href(page.path)} aria-current={isCurrent ? "page" : undefined}>
      {page.label}
    </a>
  );
}

function TenantsLink(props: LinkProps) {
  return useIsMultiTenant() ? <PageLink {...props} /> : null;
}

/** The link is also shown if the cluster does not respond. */
function ClusterLink(props: LinkProps) {
  const { data: voters = 0, error } = useQuery(useCaller()?.clusterAccess ? "voters" : "", countVoters);
  return voters > 1 || error ? <PageLink {...props} /> : null;
}

const conditionalLinks = { tenants: TenantsLink, voters: ClusterLink };
