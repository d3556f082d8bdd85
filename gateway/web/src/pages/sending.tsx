import { useState } from "preact/hooks";
import { config } from "../api";
import { useLoad } from "../load";
import { doors, sdkCommand, spanCommand } from "../model/sending";
import { Copy } from "../parts/page";
import { Empty } from "../parts/states";

/** Empty state with commands for sending telemetry to this instance. */
export function HowToSend() {
  const settings = useLoad("receiver settings", (signal) => config.getConfig({}, { signal }));
  const [span] = useState(() => ({ at: Date.now(), traceId: randomHex(16), spanId: randomHex(8) }));
  const setting = (name: string) => settings.data?.settings.find((s) => s.name === name)?.value;
  // Wait for the configuration so that the user cannot copy a wrong address.
  if (settings.loading) return <Empty title="No telemetry received yet" />;
  const to = doors(setting("ingestion-grpc"), setting("ingestion-http"), location.hostname);
  const wanted = { tls: Boolean(setting("tls-cert-file")), token: Boolean(setting("access")) };
  return (
    <Empty title="No telemetry received yet">
      <ol class="commands">
        <Command what="Configure your OpenTelemetry SDK before starting the application:">
          {sdkCommand(to, wanted)}
        </Command>
        <Command what="Or send a test span:">
          {spanCommand(to, wanted, span.at, span.traceId, span.spanId)}
        </Command>
      </ol>
      <p>Data appears within a few seconds. Rejected items are listed on the Ingestion page.</p>
    </Empty>
  );
}

function Command({ what, children }: { what: string; children: string }) {
  return (
    <li>
      <div class="command-head">
        <span>{what}</span>
        <Copy value={children} label="command" shown="copy" />
      </div>
      <pre>{children}</pre>
    </li>
  );
}

function randomHex(bytes: number): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (b) => b.toString(16).padStart(2, "0")).join("");
}
