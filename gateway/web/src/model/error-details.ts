// Decodes the two google.rpc details that the UI needs. Their generated code would include all the others.

import { BinaryReader } from "@bufbuild/protobuf/wire";
import type { ConnectError } from "@connectrpc/connect";

/** A google.rpc.ErrorInfo. */
export interface ErrorInfo {
  reason: string;
  metadata: Map<string, string>;
}

/** Returns the field violations of the google.rpc.BadRequest details of an error. */
export function violationsOf(err: ConnectError): { field: string; description: string }[] {
  return details(err, "google.rpc.BadRequest")
    .flatMap((request) => fields(request, 1))
    .map((violation) => ({ field: text(violation, 1), description: text(violation, 2) }));
}

/** Returns the first google.rpc.ErrorInfo of an error. */
export function errorInfoOf(err: ConnectError): ErrorInfo | undefined {
  const [info] = details(err, "google.rpc.ErrorInfo");
  if (!info) return undefined;

  return { reason: text(info, 1), metadata: new Map(fields(info, 3).map((entry) => [text(entry, 1), text(entry, 2)])) };
}

function details(err: ConnectError, type: string): Uint8Array[] {
  return err.details.flatMap((d) => ("type" in d && d.type === type ? [d.value] : []));
}

/** Returns the values of a length-delimited field. */
function fields(message: Uint8Array, wanted: number): Uint8Array[] {
  const values: Uint8Array[] = [];

  try {
    const reader = new BinaryReader(message);
    while (reader.pos < reader.len) {
      const [number, wire] = reader.tag();
      if (number === wanted) values.push(reader.bytes());
      else reader.skip(wire, number);
    }
  } catch {
    // Ignore malformed details; the error is still displayed without them.
  }

  return values;
}

const text = (message: Uint8Array, number: number) => new TextDecoder().decode(fields(message, number).at(-1));
