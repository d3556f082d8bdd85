import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { AnomalySchema } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { groupByEntity } from "./anomaly";

test("groups by entity, with ongoing services first", () => {
  const anomalies = [
    { id: "1", serviceId: "api,namespace=test", endTime: {} },
    { id: "2", serviceId: "cart", entities: { pod: "cart-0" } },
    { id: "3", serviceId: "api", endTime: {} },
    { id: "4", serviceId: "cart", endTime: {} },
    { id: "5", serviceId: "api", endTime: {} },
  ].map((a) => create(AnomalySchema, a));

  expect(groupByEntity(anomalies).map(([label, rows]) => `${label}: ${rows.map((a) => a.id)}`)).toEqual([
    "cart: 4",
    "cart · pod cart-0: 2",
    "api (test): 1",
    "api: 3,5",
  ]);
});
