/** Encodes bytes as lowercase hex. Trace and span IDs are bytes in OTLP and hex elsewhere. */
export function hex(bytes: Uint8Array): string {
  let out = "";
  for (const b of bytes) out += (b < 16 ? "0" : "") + b.toString(16);
  return out;
}
