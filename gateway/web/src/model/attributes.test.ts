import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { type AnyValue, AnyValueSchema, KeyValueSchema } from "../gen/opentelemetry/proto/common/v1/common_pb";
import { attribute, attributes, valueText } from "./attributes";

const value = (v: AnyValue["value"]) => create(AnyValueSchema, { value: v });

test.each([
  ["strings", value({ case: "stringValue", value: "a" }), "a"],
  ["large integers without precision loss", value({ case: "intValue", value: 2n ** 60n }), "1152921504606846976"],
  ["non-finite numbers", value({ case: "doubleValue", value: Number.NaN }), "NaN"],
  ["bytes as base64", value({ case: "bytesValue", value: Uint8Array.of(1, 255) }), "Af8="],
  ["missing values as null", undefined, "null"],
])("formats %s", (_, v, text) => {
  expect(valueText(v)).toBe(text);
});

test("sorts and looks up attributes by key", () => {
  const list = ["b", "a"].map((key) =>
    create(KeyValueSchema, { key, value: value({ case: "boolValue", value: true }) }),
  );

  expect(attributes(list).map((a) => a.key)).toEqual(["a", "b"]);
  expect(attribute(list, "a")).toBe("true");
  expect(attribute(list, "c")).toBeUndefined();
});
