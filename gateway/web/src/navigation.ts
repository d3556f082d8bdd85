// The places of the UI and their pages.

import type { IconName } from "./components/icons";

export interface PlacePage {
  path: string;
  label: string;
  /** The page has a link only if there are several of these. */
  needs?: "tenants" | "voters";
}

/** An entry of the sidebar. It opens its first page. */
export interface Place {
  label: string;
  icon: IconName;
  /** The key that opens the place after "g". */
  key: string;
  pages: [PlacePage, ...PlacePage[]];
  /** The paths of pages that have no tab, and of the items that are not below a page. */
  otherPaths?: string[];
}

export const incidentsPlace: Place = {
  label: "Incidents",
  icon: "incident",
  key: "i",
  pages: [
    { path: "/incidents", label: "Overview" },
    { path: "/alerts", label: "Alerts" },
    { path: "/remediations", label: "Plans" },
    { path: "/mutes", label: "Mutes" },
  ],
  otherPaths: ["/diagnose"],
};

export const settingsPlace: Place = {
  label: "Settings",
  icon: "settings",
  key: ",",
  pages: [
    { path: "/settings", label: "Notifications" },
    { path: "/playbooks", label: "Playbooks" },
    { path: "/ingestion", label: "Ingestion" },
    { path: "/sampling", label: "Sampling" },
    { path: "/system", label: "System" },
    { path: "/tenants", label: "Tenants", needs: "tenants" },
    { path: "/cluster", label: "Cluster", needs: "voters" },
  ],
};

export const places: Place[] = [
  incidentsPlace,
  { label: "Diff", icon: "diff", key: "d", pages: [{ path: "/diff", label: "What is different?" }] },
  {
    label: "Services",
    icon: "service",
    key: "s",
    pages: [
      { path: "/", label: "Services" },
      { path: "/map", label: "Map" },
      { path: "/changes", label: "Changes" },
      { path: "/identities", label: "Identities" },
      { path: "/instrumentation", label: "Instrumentation" },
    ],
    otherPaths: ["/services"],
  },
  { label: "Traces", icon: "trace", key: "t", pages: [{ path: "/traces", label: "Traces" }] },
  { label: "Logs", icon: "log", key: "l", pages: [{ path: "/logs", label: "Logs" }] },
  {
    label: "Metrics",
    icon: "metric",
    key: "m",
    pages: [
      { path: "/explore", label: "Explore" },
      { path: "/anomalies", label: "Anomalies" },
    ],
  },
  settingsPlace,
];

/** Returns the place of a route and the page that it is or is below. Either can be undefined. */
export function locate([first = ""]: string[]): { place?: Place; page?: PlacePage } {
  const path = `/${first}`;

  for (const place of places) {
    const page = place.pages.find((p) => p.path === path);
    if (page || place.otherPaths?.includes(path)) return { place, page };
  }

  return {};
}
