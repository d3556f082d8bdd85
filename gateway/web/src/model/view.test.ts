import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { IncidentSchema, Severity, TimelineEventKind } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { FactGroupKind } from "../gen/triflow/diagnosis/v1/view_pb";
import { timestamp } from "./time";
import { chartMarkers, fitNames, frameLocation, splitAround, splitValue } from "./view";

test("emphasizes the count of a value, but not its total", () => {
  expect(splitValue("108 of 163")).toEqual(["108", " of 163"]);
  expect(splitValue("4.3 ms")).toEqual(["4.3 ms", ""]);
});

test("finds a name only as a whole word", () => {
  expect(splitAround("cart-db denies access to cart", "cart")).toEqual(["cart-db denies access to ", "cart", ""]);
  expect(splitAround("cart-db is slow", "cart")).toEqual(["cart-db is slow", "", ""]);
  expect(splitAround("cart is slow", "")).toEqual(["cart is slow", "", ""]);
});

test("shortens a stack frame to its file and line", () => {
  const frames = ["rate (/app/tax.js:88:3)", "org.shop.Tax.rate (Tax.java:101)", "replica.go:97", "main.run"];
  expect(frames.map(frameLocation)).toEqual(["tax.js:88", "Tax.java:101", "replica.go:97", "main.run"]);
});

test("counts the names that do not fit", () => {
  const names = ["cart", "ads", "recommendation", "pricing"];

  expect([99, 20, 1].map((room) => fitNames(names, room))).toEqual([
    "cart, ads, recommendation, pricing",
    "cart, ads and 2 more",
    "cart and 3 more",
  ]);
});

test("marks the changes, the first page and the start of a fix", () => {
  const facts = [
    { onsetTime: timestamp(1000), row: { entity: "cart", signal: "Version", now: "2.0" } },
    { onsetTime: timestamp(2000), row: { entity: "db", signal: "New log line", quote: "reloading" } },
    { onsetTime: timestamp(2000), row: { entity: "at the same time" } },
    { row: { entity: "without a time" } },
    { onsetTime: timestamp(2500), row: { entity: "folded" } },
  ];

  const incident = create(IncidentSchema, {
    live: true,
    view: { groups: [{ kind: FactGroupKind.CHANGED, facts, shown: 4 }] },
    messages: [
      { time: timestamp(3000), severity: Severity.INFO },
      { time: timestamp(4000), severity: Severity.WARNING },
      { time: timestamp(5000), severity: Severity.CRITICAL },
    ],
    timeline: [
      { time: timestamp(6000), kind: TimelineEventKind.REMEDIATION, description: "Remediation started: Roll back" },
      { time: timestamp(7000), kind: TimelineEventKind.REMEDIATION, description: "Recovery verified: Roll back" },
    ],
  });

  expect(chartMarkers(incident)).toMatchObject([
    { time: 1000, title: "cart", text: "Version 2.0" },
    { time: 4000, kind: "page" },
    { time: 6000, title: "Fix", text: "Roll back" },
    { time: 2000, title: "db", text: "“reloading”" },
  ]);
});
