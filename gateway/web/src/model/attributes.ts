// Formatting of OTLP attributes.

import type { AnyValue, KeyValue } from "../gen/opentelemetry/proto/common/v1/common_pb";
import { compare } from "./compare";

export interface Attribute {
  key: string;
  value: string;
}

/** Returns the formatted attributes, sorted by key. */
export function attributes(list: readonly KeyValue[]): Attribute[] {
  return list.map((kv) => ({ key: kv.key, value: valueText(kv.value) })).sort((a, b) => compare(a.key, b.key));
}

/** Returns the formatted value of a key, or undefined if it is absent. */
export function attribute(list: readonly KeyValue[], key: string): string | undefined {
  const found = list.find((kv) => kv.key === key);
  return found && valueText(found.value);
}

/** Formats a value as search expects it: scalars verbatim, bytes as base64, arrays and maps as JSON. */
export function valueText(value: AnyValue | undefined): string {
  const plain = plainValue(value);
  return typeof plain === "string" ? plain : (JSON.stringify(plain) ?? "");
}

function plainValue(value: AnyValue | undefined): unknown {
  const v = value?.value;
  switch (v?.case) {
    case "stringValue":
    case "boolValue":
      return v.value;
    case "doubleValue":
      // JSON.stringify would turn NaN and Infinity into null.
      return Number.isFinite(v.value) ? v.value : String(v.value);
    case "intValue": {
      const n = Number(v.value);
      return Number.isSafeInteger(n) ? n : String(v.value);
    }

    case "bytesValue":
      return btoa(Array.from(v.value, (b) => String.fromCharCode(b)).join(""));
    case "arrayValue":
      return v.value.values.map(plainValue);
    case "kvlistValue":
      return Object.fromEntries(v.value.values.map((kv) => [kv.key, plainValue(kv.value)]));
    default:
      return null;
  }
}
