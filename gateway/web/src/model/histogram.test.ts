import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { LogGroupSchema } from "../gen/triflow/logs/v1/logs_pb";
import { bars } from "./histogram";

test("sums all severities in a bucket", () => {
  const group = (time: string, severity: string, count: bigint) =>
    create(LogGroupSchema, { values: [`2026-01-02T10:${time}:00Z`, severity], count });

  const found = [group("01", "info", 5n), group("00", "fatal", 1n), group("00", "error", 2n), group("00", "warn", 4n)];
  const time = Date.parse("2026-01-02T10:00:00Z");
  expect(bars(found)).toEqual([
    { time, count: 7, errors: 3, warnings: 4 },
    { time: time + 60_000, count: 5, errors: 0, warnings: 0 },
  ]);
});
