import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ChangeKind, ChangeSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { LogRecordSchema } from "../gen/triflow/logs/v1/logs_pb";
import { changeLabel, editChange, mergeChanges } from "./changes";
import { timestamp } from "./time";

type Fields = { serviceId: string; kind: ChangeKind; version?: string; object?: typeof object };

const record = (data: string) =>
  create(LogRecordSchema, {
    time: timestamp(60_000),
    attributes: [{ key: "triflow.k8s.data", value: { value: { case: "stringValue", value: data } } }],
  });

const object = { kind: "ConfigMap", namespace: "shop", name: "limits" };
const targets = [{ kind: "Deployment", namespace: "shop", name: "cart-v2", services: ["cart"] }];
const edit = record(JSON.stringify({ object, targets }));

test.each([
  ["", true],
  ["cart", true],
  ["cart-v2,namespace=shop,environment=prod", true],
  ["cart,namespace=staging", false],
  ["limits", false],
])("an edit concerns %j: %s", (id, expected) => {
  expect(editChange(edit, id) !== undefined).toBe(expected);
});

test.each(["", "null", "{}", '{"object":{},"targets":1}'])("ignores the malformed edit %j", (data) => {
  expect(editChange(record(data), "")).toBeUndefined();
});

test("lists a change once, from its first source", () => {
  const change = (minute: number, description: string, fields: Fields) =>
    create(ChangeSchema, { ...fields, time: timestamp(minute * 60_000), description });

  const deploy = (serviceId: string) => ({ serviceId, kind: ChangeKind.DEPLOY, version: "2" });
  const reported = [change(2, "reported", deploy("cart"))];
  const diagnosed = [change(1, "diagnosed", { serviceId: "cart", kind: ChangeKind.CONFIG, object })];

  const inferred = [
    change(3, "same rollout", deploy("cart,namespace=shop")),
    change(4, "other service", deploy("ads")),
    change(30, "later rollout", deploy("cart")),
  ];

  const sources = [reported, diagnosed, [editChange(edit, "")!], inferred];
  const merged = mergeChanges(sources.map((changes) => ({ changes })));

  expect(merged.map((c) => `${changeLabel(c)}: ${c.description}`)).toEqual([
    "deploy 2: later rollout",
    "deploy 2: other service",
    "deploy 2: reported",
    "ConfigMap edit: diagnosed",
  ]);
});
