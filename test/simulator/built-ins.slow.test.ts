import { test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";

test.each(seeds(1))(
  "whatever fails, all built-in frameworks keep their promises side by side (seed %i)",
  (seed) => expectInOrder([seed], { long: false, builtIns: ["services", "runs", "jobs"] }),
);
