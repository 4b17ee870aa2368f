import { expect, test } from "vitest";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";
import { faultKinds, optionsOf } from "./options.ts";
import { simulate } from "./simulate.ts";

test.each(seeds(2))("whatever fails, services and runs keep their promises (seed %i)", (seed) =>
  expectInOrder([seed], { long: false, builtIns: ["services", "runs"] }),
);

test.each(seeds(2))(
  "services keep their promises while agents are offline (seed %i)",
  async (seed) => {
    const calm = optionsOf(seed, { long: false, builtIns: ["services"] }, faultKinds);
    const rates = {
      uplinkLost: 0.02,
      failedOffline: 0.1,
      goneMachineBooted: 0.01,
      agentCrashed: 0.01,
    };
    const options = { ...calm, busyMs: 110_000, faults: { ...calm.faults, ...rates } };
    const simulated = await simulate(options, { checked: true });
    expect(simulated.ok || simulated.failure).toBe(true);
  },
);
