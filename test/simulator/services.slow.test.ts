import { test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";

test.each(seeds(2))("whatever fails, services and runs keep their promises (seed %i)", (seed) =>
  expectInOrder([seed], { long: false, builtIns: ["services", "runs"] }),
);
