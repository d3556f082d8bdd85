import { expect, test } from "vitest";
import { rankCommands } from "./palette";

test("the label of a service finds that service first", () => {
  const commands = [
    { href: "/incident", label: "payment fails", detail: "payment (shop, demo)", kind: "Open incident" },
    { href: "/prod", label: "payment", detail: "shop, prod", kind: "Service" },
    { href: "/demo", label: "payment", detail: "shop, demo", kind: "Service" },
  ];

  expect(rankCommands(commands, "Payment (shop, demo)").map((c) => c.href)).toEqual(["/demo", "/incident"]);
});
