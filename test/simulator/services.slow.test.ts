import { test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";

test("whatever fails, services and runs keep their promises", () =>
  expectInOrder(seeds(2), { long: false, builtIns: ["services", "runs"] }));
