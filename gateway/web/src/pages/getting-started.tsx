import { useState } from "preact/hooks";
import { config } from "../api";
import { useCaller } from "../components/auth";
import { CopyButton } from "../components/page";
import { Empty } from "../components/states";
import { otlpEndpoints, sdkCommand, spanCommand } from "../model/getting-started";
import { useQuery } from "../query";

/** Empty state with commands for sending telemetry to this instance. */
export function GettingStarted() {
  const settings = useQuery("receiver settings", (signal) => config.getConfig({}, { signal }));
  const caller = useCaller();
  const { role, tenant, canSelectTenant, otlpGrpcAddress, otlpHttpAddress } = caller ?? {};
  const [span] = useState(() => ({ at: Date.now(), traceId: randomHex(16), spanId: randomHex(8) }));
  const setting = (name: string) => settings.data?.settings.find((s) => s.name === name)?.value;
  // Wait for the configuration so that the user cannot copy a wrong address.
  if (settings.loading || !caller) return <Empty title="No telemetry received yet" />;
  const endpoints = otlpEndpoints(otlpGrpcAddress, otlpHttpAddress, location.hostname);

  const security = {
    // Reading the configuration requires cluster access.
    tls: settings.data ? Boolean(setting("tls-cert-file")) : location.protocol === "https:",
    token: Boolean(setting("auth-file") || (role && !canSelectTenant)),
    tenant: tenant === "default" ? undefined : tenant,
  };

  return (
    <Empty title="No telemetry received yet">
      <ol class="commands">
        <Command description="Configure your OpenTelemetry SDK before starting the application:">
          {sdkCommand(endpoints, security)}
        </Command>
        <Command description="Or send a test span:">
          {spanCommand(endpoints, security, span.at, span.traceId, span.spanId)}
        </Command>
      </ol>
      {!otlpGrpcAddress && (
        <p>
          These commands assume the default ports on this host. Your operator has the address of the ingestion service.
        </p>
      )}
      <p>
        Data appears within a few seconds. Rejected items are listed under <a href="/ingestion">Ingestion</a>.
      </p>
    </Empty>
  );
}

function Command({ description, children }: { description: string; children: string }) {
  return (
    <li>
      <div class="command-head">
        <span>{description}</span>
        <CopyButton value={children} label="command" text="copy" />
      </div>
      <pre>{children}</pre>
    </li>
  );
}

function randomHex(bytes: number): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (b) => b.toString(16).padStart(2, "0")).join("");
}
