import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ChargePart, EntryOperationSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { partLabel, perRequest, sumByOwner } from "./charges";

const entry = create(EntryOperationSchema, {
  requests: 5n,
  timedRequests: 4n,
  charges: [
    { ownerId: "cart", part: ChargePart.SELF, seconds: 3 },
    { ownerId: "db", part: ChargePart.POOL, clientId: "cart", seconds: 2, failed: 1n },
    { ownerId: "db", part: ChargePart.DEPENDENCY, clientId: "cart", seconds: 2, failed: 2n },
  ],
});

test("sums the parts of an owner", () => {
  expect(sumByOwner(entry)).toEqual([
    { ownerId: "db", seconds: 4, failed: 3n, unfinished: 0n },
    { ownerId: "cart", seconds: 3, failed: 0n, unfinished: 0n },
  ]);
});

test("divides by the timed requests", () => {
  expect(perRequest(entry, 10n)).toBe(2.5);
  expect(perRequest(create(EntryOperationSchema, { requests: 1n }), 1)).toBeNaN();
});

test("labels a part with its client", () => {
  expect(entry.charges.map(partLabel)).toEqual(["self", "pool from cart", "dependency from cart"]);
});
