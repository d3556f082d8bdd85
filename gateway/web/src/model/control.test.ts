import { readFileSync } from "node:fs";
import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ControlFlowSchema, FlowKind, GetControlFlowResponseSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { controlCauseLabels, flowText } from "./control";

test("every cause documented in the protobuf API has a label", () => {
  const proto = readFileSync("../../proto/triflow/assembly/v1/assembly.proto", "utf8");
  const doc = /((?: *\/\/.*\n)+) *string cause/.exec(proto)![1]!;
  expect(doc.match(/[a-z]+(_[a-z]+)+|recursion|randomness|threshold/g)!.sort()).toEqual(
    Object.keys(controlCauseLabels).sort(),
  );
});

test("lists flow kinds with their counts", () => {
  const flow = (kind: FlowKind, spans: number) => create(ControlFlowSchema, { kind, spans });

  const some = create(GetControlFlowResponseSchema, {
    flows: [flow(FlowKind.SYNCHRONOUS, 3), flow(FlowKind.MESSAGE_QUEUE, 2)],
  });

  expect(flowText(some)).toBe("synchronous 3×, message queue 2×");
  expect(flowText(create(GetControlFlowResponseSchema))).toBe("");
});
