import { test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";

test.each(seeds(1))(
  "whatever fails, jobs keep their promises, with every check of each step (seed %i)",
  (seed) => expectInOrder([seed], { long: false, builtIns: ["jobs"] }),
);
