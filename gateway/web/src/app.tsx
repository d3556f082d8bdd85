import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { diagnosis } from "./api";
import { CurrentTenant, CurrentUser, SignIn } from "./components/auth";
import { Help } from "./components/help";
import { Icon, type IconName } from "./components/icons";
import { lazy } from "./components/lazy";
import { Page } from "./components/page";
import { ReadinessWarning } from "./components/readiness";
import { Empty } from "./components/states";
import { IncidentState } from "./gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import { moveRow, useKeys } from "./keys";
import { liveState } from "./live";
import { AnomaliesPage } from "./pages/anomalies";
import { IncidentsPage } from "./pages/incidents";
import { LogsPage } from "./pages/logs";
import { MapPage } from "./pages/map";
import { OverviewPage } from "./pages/overview";
import { usePlansAwaitingApproval } from "./pages/remediation/awaiting";
import { StopBanner } from "./pages/remediation/stop-switch";
import { ServicePage } from "./pages/service";
import { SystemPage } from "./pages/system";
import { TracePage } from "./pages/trace";
import { TracesPage } from "./pages/traces";
import { useQuery } from "./query";
import { href, listHref, navigate, useRoute } from "./router";
import { useStore } from "./store";
import { isDark, theme, toggleTheme } from "./theme";

interface NavItem {
  path: string;
  label: string;
  icon: IconName;
  key: string;
  /** First path segments for which this item is highlighted. */
  prefixes: string[];
}

const navItems: NavItem[] = [
  { path: "/", label: "Overview", icon: "overview", key: "o", prefixes: ["services"] },
  { path: "/incidents", label: "Incidents", icon: "incident", key: "i", prefixes: ["incidents", "diagnose"] },
  { path: "/alerts", label: "Alerts", icon: "alert", key: "b", prefixes: ["alerts"] },
  { path: "/map", label: "Service map", icon: "map", key: "m", prefixes: ["map"] },
  { path: "/entities", label: "Entities", icon: "entity", key: "e", prefixes: ["entities"] },
  { path: "/traces", label: "Traces", icon: "trace", key: "t", prefixes: ["traces"] },
  { path: "/logs", label: "Logs", icon: "log", key: "l", prefixes: ["logs"] },
  { path: "/explore", label: "Metrics", icon: "metric", key: "x", prefixes: ["explore"] },
  { path: "/anomalies", label: "Anomalies", icon: "anomaly", key: "a", prefixes: ["anomalies"] },
  { path: "/remediations", label: "Remediations", icon: "plan", key: "r", prefixes: ["remediations"] },
  { path: "/ingestion", label: "Ingestion", icon: "ingestion", key: "v", prefixes: ["ingestion"] },
  { path: "/sampling", label: "Sampling", icon: "sampling", key: "p", prefixes: ["sampling"] },
  { path: "/system", label: "System", icon: "system", key: "s", prefixes: ["system"] },
];

/** The application shell: sidebar, routing and global shortcuts. */
export function App() {
  const { parts } = useRoute();
  const [help, setHelp] = useState(false);
  useKeys({
    ...Object.fromEntries(navItems.map((e) => [`g ${e.key}`, () => navigate(href(e.path))])),
    j: () => moveRow(1),
    k: () => moveRow(-1),
    "/": () => document.querySelector<HTMLElement>("main [data-search]")?.focus(),
    "?": () => setHelp(true),
    d: toggleTheme,
    Escape: () => (parts.length > 1 ? navigate(listHref(`/${parts[0] === "services" ? "" : parts[0]}`)) : false),
  });

  return (
    <div class="shell">
      <a class="skip-link" href="#main">
        Skip to content
      </a>
      <Sidebar first={parts[0] ?? ""} onHelp={() => setHelp(true)} />
      <MainRegion path={parts.join("/")}>{renderPage(parts)}</MainRegion>
      <SignIn />
      {help && <Help onClose={() => setHelp(false)} />}
    </div>
  );
}

function renderPage([first = "", second, ...rest]: string[]): ComponentChildren {
  if (rest.length === 0) {
    switch (`${first}${second === undefined ? "" : "/*"}`) {
      case "":
        return <OverviewPage />;
      case "services/*":
        return <ServicePage key={second} name={second!} />;
      case "map":
        return <MapPage />;
      case "entities":
        return <EntitiesPage />;
      case "traces":
        return <TracesPage />;
      case "traces/*":
        return <TracePage key={second} id={second!} />;
      case "logs":
        return <LogsPage />;
      case "explore":
        return <MetricsPage />;
      case "incidents":
        return <IncidentsPage />;
      case "incidents/*":
        return <IncidentPage key={second} id={second!} />;
      case "alerts":
        return <AlertsPage />;
      case "diagnose":
        return <DiagnosePage />;
      case "remediations":
        return <RemediationsPage />;
      case "remediations/*":
        return <RemediationPage key={second} id={second!} />;
      case "anomalies":
        return <AnomaliesPage />;
      case "anomalies/*":
        return <AnomalyPage key={second} id={second!} />;
      case "ingestion":
        return <IngestionPage />;
      case "ingestion/*":
        if (second === "sender") return <SenderPage />;
        break;
      case "sampling":
        return <SamplingPage />;
      case "system":
        return <SystemPage />;
    }
  }

  return (
    <Page title="Not found">
      <Empty title="Page not found">
        <a href="/">Go to the overview</a>, or press <kbd>g</kbd> <kbd>o</kbd>.
      </Empty>
    </Page>
  );
}

const pageFallback = (title: string) => (fallback: ComponentChildren) => <Page title={title}>{fallback}</Page>;
const AlertsPage = lazy("alerts", async () => (await import("./pages/alerts")).AlertsPage, pageFallback("Alerts"));
const AnomalyPage = lazy("anomaly", async () => (await import("./pages/anomaly")).AnomalyPage, pageFallback("Anomaly"));

const IncidentPage = lazy(
  "incident",
  async () => (await import("./pages/incident/page")).IncidentPage,
  pageFallback("Incident"),
);

const DiagnosePage = lazy(
  "diagnose",
  async () => (await import("./pages/incident/diagnose")).DiagnosePage,
  pageFallback("Diagnose"),
);

const RemediationsPage = lazy(
  "remediations",
  async () => (await import("./pages/remediation/page")).RemediationsPage,
  pageFallback("Remediations"),
);

const RemediationPage = lazy(
  "remediation",
  async () => (await import("./pages/remediation/page")).RemediationPage,
  pageFallback("Plan"),
);

const MetricsPage = lazy("metrics", async () => (await import("./pages/metrics")).MetricsPage, pageFallback("Metrics"));

const EntitiesPage = lazy(
  "entities",
  async () => (await import("./pages/entities")).EntitiesPage,
  pageFallback("Entities"),
);

const IngestionPage = lazy(
  "ingestion",
  async () => (await import("./pages/ingestion")).IngestionPage,
  pageFallback("Ingestion"),
);

const SenderPage = lazy(
  "sender",
  async () => (await import("./pages/ingestion")).SenderPage,
  pageFallback("Ingestion"),
);

const SamplingPage = lazy(
  "sampling",
  async () => (await import("./pages/sampling")).SamplingPage,
  pageFallback("Sampling"),
);

/** The main region. Resets focus and scroll position after navigation, as a page load would. */
function MainRegion({ path, children }: { path: string; children: ComponentChildren }) {
  const main = useRef<HTMLElement>(null);
  const first = useRef(true);
  useLayoutEffect(() => {
    if (!first.current) main.current?.focus({ preventScroll: true });
    first.current = false;
    main.current?.scrollTo(0, 0);
  }, [path]);

  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the region scrolls, and some pages have no other tab stop
    <main id="main" class="main" tabIndex={0} ref={main}>
      <ReadinessWarning />
      <StopBanner />
      {children}
    </main>
  );
}

function Sidebar({ first, onHelp }: { first: string; onHelp: () => void }) {
  useRoute(); // the links include the time range

  const open = useQuery(
    "sidebar incidents",
    (signal) => diagnosis.listIncidents({ state: IncidentState.OPEN, pageSize: 200 }, { signal }),
    { refreshOn: ChangeKind.INCIDENT },
  );

  const awaiting = usePlansAwaitingApproval().length;

  const counts: Record<string, [number, string]> = {
    "/incidents": [open.data?.incidents.length ?? 0, "open"],
    "/remediations": [awaiting, "awaiting approval"],
  };

  const pages = useRef<HTMLElement>(null);
  useEffect(() => {
    // The navigation scrolls on narrow screens. Keep the current item visible, even when badges
    // shift it.
    pages.current?.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }, [first, open.data, awaiting]);

  return (
    <header class="sidebar">
      <a class="brand" href="/">
        <Icon name="brand" />
        <span>Triflow</span>
      </a>
      <nav aria-label="Pages" ref={pages}>
        {navItems.map((e) => {
          const current = e.path === "/" ? first === "" || e.prefixes.includes(first) : e.prefixes.includes(first);
          const [n, label] = counts[e.path] ?? [0, ""];

          return (
            <a key={e.path} href={href(e.path)} class="sidebar-link" aria-current={current ? "page" : undefined}>
              <Icon name={e.icon} />
              <span class="sidebar-label">{e.label}</span>
              {n > 0 ? (
                <span class={`sidebar-count ${e.path === "/incidents" ? "is-bad" : "is-warn"}`} title={`${n} ${label}`}>
                  {n}
                  <span class="sr-only"> {label}</span>
                </span>
              ) : (
                <span class="sidebar-key" aria-hidden="true">
                  g {e.key}
                </span>
              )}
            </a>
          );
        })}
      </nav>
      <CurrentTenant />
      <div class="sidebar-foot">
        <LiveIndicator />
        <CurrentUser />
        <ThemeButton />
        <button
          type="button"
          class="icon-button"
          onClick={onHelp}
          aria-label="Keyboard shortcuts"
          title="Keyboard shortcuts (?)"
        >
          <Icon name="keyboard" />
        </button>
      </div>
    </header>
  );
}

function LiveIndicator() {
  const state = useStore(liveState);

  const text = {
    connecting: ["Connecting", "Connecting to live updates"],
    live: ["Live", "Receiving live updates"],
    polling: ["Polling", "Live updates are unavailable. Refreshing every 5 s."],
  }[state];

  return (
    <span class={`live is-${state}`} role="status" title={text[1]}>
      <span class="live-dot" aria-hidden="true" />
      {text[0]}
    </span>
  );
}

function ThemeButton() {
  useStore(theme);
  const dark = isDark();

  return (
    <button
      type="button"
      class="icon-button"
      onClick={toggleTheme}
      aria-label={dark ? "Use the light theme" : "Use the dark theme"}
      title={`${dark ? "Light" : "Dark"} theme (d)`}
    >
      <Icon name={dark ? "sun" : "moon"} />
    </button>
  );
}
