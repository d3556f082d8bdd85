import { type Charge, ChargePart, type EntryOperation, NodeKind } from "../gen/triflow/assembly/v1/assembly_pb";
import { parseServiceId } from "./service";

const partLabels: Record<ChargePart, string> = {
  [ChargePart.UNSPECIFIED]: "unknown",
  [ChargePart.SELF]: "self",
  [ChargePart.TRANSIT]: "transit",
  [ChargePart.POOL]: "pool",
  [ChargePart.QUEUE]: "queue",
  [ChargePart.DEPENDENCY]: "dependency",
};

/** Returns the part of a charge and the name of its client, such as "pool from cart". */
export function partLabel(charge: Charge): string {
  const part = partLabels[charge.part];
  return charge.clientId ? `${part} from ${parseServiceId(charge.clientId).name}` : part;
}

/** Reports whether the owner of a charge has a page. Owners beyond a cardinality limit have none. */
export function hasOwnerPage(charge: Charge): boolean {
  return charge.ownerKind !== NodeKind.UNSPECIFIED;
}

/** The sums of the charges of one owner in an entry operation. */
export interface OwnerTotal {
  ownerId: string;
  seconds: number;
  failed: bigint;
  unfinished: bigint;
}

/** Sums the charges of an entry operation by owner, most time first. */
export function sumByOwner(entry: EntryOperation): OwnerTotal[] {
  const totals = new Map<string, OwnerTotal>();
  for (const charge of entry.charges) {
    const total = totals.get(charge.ownerId) ?? { ownerId: charge.ownerId, seconds: 0, failed: 0n, unfinished: 0n };
    total.seconds += charge.seconds;
    total.failed += charge.failed;
    total.unfinished += charge.unfinished;
    totals.set(charge.ownerId, total);
  }

  return [...totals.values()].sort((a, b) => b.seconds - a.seconds);
}

/** Divides a sum by the number of requests whose time is charged. It returns NaN if there are none. */
export function perRequest(entry: EntryOperation, sum: number | bigint): number {
  return entry.timedRequests > 0n ? Number(sum) / Number(entry.timedRequests) : Number.NaN;
}
