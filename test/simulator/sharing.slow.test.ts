import { test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";

test.each(seeds(2))(
  "whatever fails, gangs, the queue and preemption keep their promises (seed %i)",
  (seed) => expectInOrder([seed], { long: false, sharing: true }),
);
