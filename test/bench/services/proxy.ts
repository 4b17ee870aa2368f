/** Counts the requests that rolling updates and scale-downs lose behind HAProxy. */
import { Operator } from "../../../worker/sdk/operator.ts";
import { endEverything, startCluster, textOf, until } from "../../e2e/harness.ts";
import { finished, Load, startHaproxy, webApp } from "../../frameworks/reach/balanced.ts";
import { ask } from "../../frameworks/reach/clients.ts";
import { unusedPort } from "../../support/unused-port.ts";
import type { Benchmark, Figure } from "../figure.ts";

const REQUESTS = 10_000;
const figure: Figure = {
  name: "requests lost in 10,000 or more during rolling updates and scale-downs behind HAProxy",
  unit: "requests",
  budget: { atMost: 0 },
};

export const servicesBehindProxy: Benchmark = {
  name: "services/proxy",
  async measure() {
    try {
      const { url } = await startCluster({ args: ["--cpus", "4"] });
      const { services } = new Operator({ master: url });
      const port = await unusedPort();
      let updates = 0;
      const deploy = async () =>
        finished(
          services,
          await services.deploy(webApp({ version: String(updates), port, drainSeconds: 2 })),
        );
      await deploy();
      const proxy = startHaproxy({ RIMROCK_MASTER: url });
      await until(async () => (await ask(port)) === "200 0", {
        what: () => `HAProxy serves:\n${textOf(proxy)}`,
      });
      const load = new Load(port, 32);
      while (load.total < REQUESTS) {
        updates++;
        await deploy();
        await finished(services, await services.scale("/web", 2));
      }
      await load.stop();
      const samples = [load.countLost()];
      return [{ figure, samples, facts: { requests: load.total, updates } }];
    } finally {
      await endEverything();
    }
  },
};
