import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { EdgeSchema, NodeKind, ServiceSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { IncidentSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { IdentitySchema } from "../gen/triflow/diagnosis/v1/diff_pb";
import { addCauses, identify, type ServiceGraph } from "./map-causes";

/** Returns a graph in which each client calls the node "shop". */
const graphOf = (...clients: string[]): ServiceGraph => ({
  services: [
    ...clients.map((id) => create(ServiceSchema, { id, kind: NodeKind.SERVICE })),
    create(ServiceSchema, { id: "shop", kind: NodeKind.EXTERNAL, red: { rate: 9 } }),
  ],
  edges: clients.map((clientId) => create(EdgeSchema, { clientId, serverId: "shop", red: { rate: 4 } })),
});

const describe = ({ services, edges }: ServiceGraph) => [
  services.map((s) => s.id).join(" "),
  edges.map((e) => `${e.clientId}>${e.serverId}`).join(" "),
];

const store = create(IdentitySchema, { id: "pg@db", unaddressedCalls: [{ clientId: "web", serverId: "shop" }] });

test("a store replaces the node of the calls without its address", () => {
  const graph = identify(graphOf("web"), store);

  expect(describe(graph)).toEqual(["web pg@db", "web>pg@db"]);
  expect(graph.services[1]).toMatchObject({ name: "pg@db", kind: NodeKind.DATABASE, red: { rate: 9 } });
});

test("the calls of another client keep their node", () => {
  expect(describe(identify(graphOf("web", "job"), store))).toEqual(["web job shop pg@db", "job>shop web>pg@db"]);
});

test("an entity replaces the node of its alias", () => {
  const bank = create(IdentitySchema, { id: "bank", aliases: [{ name: "shop" }] });
  expect(describe(identify(graphOf("web", "job"), bank))).toEqual(["web job bank", "web>bank job>bank"]);
});

test("a cause that no span names gets one node", () => {
  const causedBy = (serviceId: string) =>
    create(IncidentSchema, { causes: [{ serviceId, propagationPath: [serviceId, "web"] }] });

  const graph = addCauses(graphOf("web"), [causedBy("disk"), causedBy("disk"), causedBy("shop")]);
  expect(describe(graph)).toEqual(["web shop disk", "web>shop web>disk"]);
});
