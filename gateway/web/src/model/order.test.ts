import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ResourceSpansSchema } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import { FindingSchema, SectionSchema, SpanNoteSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { multiSpanSections, sectionBars, sectionCalls, violationRow } from "./order";
import { buildTrace } from "./trace";

const id = (n: number) => new Uint8Array(8).fill(n);
const hexId = (n: number) => `0${n}`.repeat(8);

/** Builds a trace with a 100 ms root span and children given as [name, start, end]. */
const trace = (...calls: [string, number, number][]) => {
  const spans = [["root", 0, 100] as const, ...calls].map(([name, from, to], i) => ({
    spanId: id(i),
    name,
    startTimeUnixNano: BigInt(1000 + from) * 1_000_000n,
    endTimeUnixNano: BigInt(1000 + to) * 1_000_000n,
  }));

  return buildTrace(
    [create(ResourceSpansSchema, { scopeSpans: [{ spans }] })],
    spans.map((_, i) => create(SpanNoteSchema, i === 0 ? {} : { parent: 0 })),
  );
};

const section = (...ids: number[]) => create(SectionSchema, { spanIds: ids.map(hexId) });

test("omits single-span sections", () => {
  const [alone, two] = [section(1), section(2, 3)];
  expect(multiSpanSections({ sections: [alone, two] })).toEqual([two]);
});

test("groups calls by name and ignores unknown spans", () => {
  const t = trace(["get", 0, 10], ["put", 10, 20], ["get", 20, 30]);
  expect(sectionCalls(t, section(1, 2, 3, 9))).toEqual([
    { row: 1, title: "unknown get", calls: 2 },
    { row: 2, title: "unknown put", calls: 1 },
  ]);
});

test("assigns each span to the first free track", () => {
  const t = trace(["a", 10, 30], ["b", 20, 50], ["c", 30, 50]);
  expect(sectionBars(t, section(1, 2, 3), 9, 4).map((r) => [r.from, r.length, r.track])).toEqual([
    [0, 0.5, 0],
    [0.25, 0.75, 1],
    [0.5, 0.5, 0],
  ]);
  expect(sectionBars(t, section(1, 2, 3), 2, 1).map((r) => r.track)).toEqual([0, 0]);
});

test("resolves a violation by finding or by unique span name", () => {
  const t = trace(["get", 0, 10], ["put", 10, 20], ["get", 20, 30]);
  const detail = "unknown get: starts 2ms before its parent";
  const findings = [create(FindingSchema, { spanId: hexId(3), detail })];
  const resolve = (violation: string) => violationRow(t, findings, violation);
  expect(resolve(`${detail}; explained by clock skew`)).toBe(3);
  expect(resolve("unknown put: has a link to unknown get, which begins later")).toBe(2);
  expect(resolve("unknown get: has a link to unknown put, which begins later")).toBe(-1);
});
