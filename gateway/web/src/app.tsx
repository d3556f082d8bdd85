import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { diagnosis } from "./api";
import { CurrentTenant, CurrentUser, SignIn } from "./components/auth";
import { Help } from "./components/help";
import { Icon } from "./components/icons";
import { lazy } from "./components/lazy";
import { LiveIndicator } from "./components/live-indicator";
import { Page } from "./components/page";
import { ReadinessWarning } from "./components/readiness";
import { Empty, Loading } from "./components/states";
import { IncidentState, Severity } from "./gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import { modifierName, moveRow, useKeys } from "./keys";
import { isSilenceKnown } from "./latest";
import { incidentsPlace, locate, places } from "./navigation";
import { usePlansAwaitingApproval } from "./pages/remediation/awaiting";
import { StopBanner } from "./pages/remediation/stop-switch";
import { ServicesPage } from "./pages/services";
import { useQuery } from "./query";
import { href, listHref, navigate, useRoute } from "./router";
import { useStore } from "./store";
import { isDark, theme, toggleTheme } from "./theme";

/** The application shell: sidebar, routing and global shortcuts. */
export function App() {
  const { parts } = useRoute();
  const [help, setHelp] = useState(false);
  const [palette, setPalette] = useState(false);
  const awaitsRange = !useStore(isSilenceKnown) && hasTelemetryRange(parts);
  useKeys({
    ...Object.fromEntries(places.map((p) => [`g ${p.key}`, () => navigate(href(p.pages[0].path))])),
    j: () => moveRow(1),
    k: () => moveRow(-1),
    "/": () => document.querySelector<HTMLElement>("main :is([data-search], [data-search-within] input)")?.focus(),
    "Mod+k": () => setPalette(true),
    "?": () => setHelp(true),
    d: toggleTheme,
    Escape: () => (parts.length > 1 ? navigate(listHref(`/${parts[0] === "services" ? "" : parts[0]}`)) : false),
  });

  return (
    <div class="shell">
      <a class="skip-link" href="#main">
        Skip to content
      </a>
      <Sidebar onHelp={() => setHelp(true)} onPalette={() => setPalette(true)} />
      <MainRegion path={parts.join("/")}>{awaitsRange ? <Loading /> : renderPage(parts)}</MainRegion>
      <SignIn />
      <Palette open={palette} onClose={() => setPalette(false)} />
      {help && <Help onClose={() => setHelp(false)} />}
    </div>
  );
}

/** Reports whether a page calls useTelemetryRange. */
function hasTelemetryRange([first = "", second]: string[]): boolean {
  return ["", "services", "map", "logs", "explore"].includes(first) || (first === "traces" && second === undefined);
}

function renderPage([first = "", second, ...rest]: string[]): ComponentChildren {
  if (rest.length === 0) {
    switch (`${first}${second === undefined ? "" : "/*"}`) {
      case "":
        return <ServicesPage />;
      case "services/*":
        return <ServicePage key={second} name={second!} />;
      case "map":
        return <MapPage />;
      case "instrumentation":
        return <InstrumentationPage />;
      case "identities":
        return <IdentitiesPage />;
      case "diff":
        return <DiffPage />;
      case "changes":
        return <ChangesPage />;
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
      case "alerts/*":
        return <AlertPage key={second} item={second!} />;
      case "mutes":
        return <MutesPage />;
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
      case "settings":
        return <NotificationsPage />;
      case "playbooks":
        return <PlaybooksPage />;
      case "tenants":
        return <TenantsPage />;
      case "cluster":
        return <ClusterPage />;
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
        <span>
          <a href="/">Go to Services</a>, or press <kbd>g</kbd> <kbd>s</kbd>.
        </span>
      </Empty>
    </Page>
  );
}

// The palette loads right after the first page, so that it misses no keystroke when it opens.
const Palette = lazy(
  "palette",
  async () => (await import("./components/palette")).Palette,
  () => null,
);

const pageFallback = (title: string) => (fallback: ComponentChildren) => <Page title={title}>{fallback}</Page>;
const AlertsPage = lazy("alerts", async () => (await import("./pages/alerts/list")).AlertsPage, pageFallback("Alerts"));
const AlertPage = lazy("alert", async () => (await import("./pages/alerts/page")).AlertPage, pageFallback("Alert"));
const AnomalyPage = lazy("anomaly", async () => (await import("./pages/anomaly")).AnomalyPage, pageFallback("Anomaly"));

const AnomaliesPage = lazy(
  "anomalies",
  async () => (await import("./pages/anomalies")).AnomaliesPage,
  pageFallback("Anomalies"),
);

const ChangesPage = lazy("changes", async () => (await import("./pages/changes")).ChangesPage, pageFallback("Changes"));
const MapPage = lazy("map", async () => (await import("./pages/map")).MapPage, pageFallback("Service map"));
const LogsPage = lazy("logs", async () => (await import("./pages/logs")).LogsPage, pageFallback("Logs"));
const MutesPage = lazy("mutes", async () => (await import("./pages/mutes")).MutesPage, pageFallback("Mutes"));
const SystemPage = lazy("system", async () => (await import("./pages/system")).SystemPage, pageFallback("System"));
const TracePage = lazy("trace", async () => (await import("./pages/trace")).TracePage, pageFallback("Trace"));
const TracesPage = lazy("traces", async () => (await import("./pages/traces")).TracesPage, pageFallback("Traces"));

const ServicePage = lazy(
  "service",
  async () => (await import("./pages/service/page")).ServicePage,
  pageFallback("Service"),
);

const IncidentsPage = lazy(
  "incidents",
  async () => (await import("./pages/incidents/page")).IncidentsPage,
  pageFallback("Incidents"),
);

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

const DiffPage = lazy(
  "diff",
  async () => (await import("./pages/diff/page")).DiffPage,
  pageFallback("What is different?"),
);

const IdentitiesPage = lazy(
  "identities",
  async () => (await import("./pages/identities")).IdentitiesPage,
  pageFallback("Identities"),
);

const RemediationsPage = lazy(
  "remediations",
  async () => (await import("./pages/remediation/page")).RemediationsPage,
  pageFallback("Plans"),
);

const RemediationPage = lazy(
  "remediation",
  async () => (await import("./pages/remediation/page")).RemediationPage,
  pageFallback("Plan"),
);

const MetricsPage = lazy("metrics", async () => (await import("./pages/metrics")).MetricsPage, pageFallback("Metrics"));

const InstrumentationPage = lazy(
  "instrumentation",
  async () => (await import("./pages/instrumentation")).InstrumentationPage,
  pageFallback("Instrumentation"),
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

const NotificationsPage = lazy(
  "notifications",
  async () => (await import("./pages/settings")).NotificationsPage,
  pageFallback("Notifications"),
);

const PlaybooksPage = lazy(
  "playbooks",
  async () => (await import("./pages/settings")).PlaybooksPage,
  pageFallback("Playbooks"),
);

const TenantsPage = lazy(
  "tenants",
  async () => (await import("./pages/settings")).TenantsPage,
  pageFallback("Tenants"),
);

const ClusterPage = lazy(
  "cluster",
  async () => (await import("./pages/settings")).ClusterPage,
  pageFallback("Cluster"),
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

function Sidebar({ onHelp, onPalette }: { onHelp: () => void; onPalette: () => void }) {
  const current = locate(useRoute().parts).place;

  const open = useQuery(
    "sidebar incidents",
    (signal) => diagnosis.listIncidents({ state: IncidentState.OPEN, pageSize: 200 }, { signal }),
    { refreshOn: ChangeKind.INCIDENT },
  );

  const awaiting = usePlansAwaitingApproval().length;

  const openCount = open.data?.incidents.length ?? 0;
  const isCritical = open.data?.incidents.some((i) => i.severity === Severity.CRITICAL);

  return (
    <header class="sidebar">
      <a class="brand" href="/">
        <Icon name="brand" />
        <span>Triflow</span>
      </a>
      <button
        type="button"
        class="sidebar-link sidebar-search"
        aria-keyshortcuts="Control+K Meta+K"
        onClick={onPalette}
      >
        <Icon name="search" />
        <span class="sidebar-label">Go to</span>
        <kbd>{modifierName} K</kbd>
      </button>
      <nav aria-label="Pages">
        {places.map((place) => (
          <a
            key={place.label}
            href={href(place.pages[0].path)}
            class="sidebar-link"
            aria-current={place === current ? "true" : undefined}
          >
            <Icon name={place.icon} />
            <span class="sidebar-label">{place.label}</span>
            {place === incidentsPlace && openCount + awaiting > 0 ? (
              <span class="sidebar-counts">
                <Count value={openCount} tone={isCritical ? "bad" : "warn"} label="open" />
                <Count value={awaiting} tone="warn" label="awaiting approval" />
              </span>
            ) : (
              <span class="sidebar-key" aria-hidden="true">
                g {place.key}
              </span>
            )}
          </a>
        ))}
      </nav>
      <CurrentTenant />
      <div class="sidebar-foot">
        <LiveIndicator />
        <CurrentUser />
        <ThemeButton />
        <button
          type="button"
          class="icon-button sidebar-help"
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

function Count({ value, tone, label }: { value: number; tone: "bad" | "warn"; label: string }) {
  if (value === 0) return null;

  return (
    <span class={`sidebar-count is-${tone}`} title={`${value} ${label}`}>
      {value}
      <span class="sr-only"> {label}</span>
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
