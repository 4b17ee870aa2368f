/** Fills a cluster through the `rimrock` command, as its users would. */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { newFolder, rimrock, succeed } from "../../e2e/harness.ts";
import { Scene } from "../scene.ts";
import * as mix from "./definitions.ts";

const SETTINGS: readonly string[] = [
  "quota set shop --guarantee cpus=26 --guarantee mem=49152 --lend",
  "quota set search --guarantee cpus=16 --guarantee mem=98304 --limit cpus=32 --lend",
  "quota set ml --guarantee cpus=24 --limit cpus=80 --lend",
  "quota set ci --guarantee cpus=8 --limit cpus=40 --lend",
  "quota set ops --guarantee cpus=5 --limit cpus=8 --lend",
  "weight set shop=3 search=2 ml=2 ci=0.5",
  "role preemptible ml=30s ci=10s",
  "role priority shop=10",
];
/** Requests per second for `/shop/web`. The peaks take back what `ml` and `ci` borrowed. */
const DEMAND: readonly number[] = [300, 500, 800, 600, 400, 200, 200, 300];

export class Showcase {
  readonly #url: string;
  readonly #folder = newFolder();

  constructor(url: string) {
    this.#url = url;
  }

  async #rimrock(...args: string[]): Promise<void> {
    console.log(`rimrock ${args.slice(0, 4).join(" ")}`);
    await succeed(rimrock(args, { env: { RIMROCK_MASTER: this.#url } }));
  }

  #file(content: string): string {
    const path = join(this.#folder, `${randomUUID()}.json`);
    writeFileSync(path, content);
    return path;
  }

  #apply(definitions: readonly object[], ...flags: string[]): Promise<void> {
    const files = definitions.map((definition) => this.#file(JSON.stringify(definition)));
    return this.#rimrock("apply", "--yes", ...flags, ...files);
  }

  async fill(): Promise<void> {
    await Promise.all([
      ...SETTINGS.map((line) => this.#rimrock(...line.split(" "))),
      ...["session-key", "db-password", "payment-key", "old-api-token"].map((name) =>
        this.#rimrock("secret", "set", `shop/${name}`, "--from-file", this.#file(randomUUID())),
      ),
    ]);
    const ready = join(this.#folder, "ready");
    await this.#apply([mix.web("2.3.0", "256M"), ...mix.SERVICES, ...mix.JOBS], "--wait");
    await this.#rimrock("volume", "create", "ops/wiki", "--agent", "node-2");
    await this.#apply([mix.checkout(ready)]);
    for (const run of mix.FIRST_RUNS) await this.#rimrock("run", "--detach", ...run);
    for (const service of mix.TROUBLED_SERVICES) await this.#apply([service], "--anyway");
    new Scene({ url: this.#url }).subscribe({
      name: "log-shipper",
      role: "ops",
      tasks: { "shipper-1": "sleep 86400", "shipper-2": "sleep 86400" },
    });
    for (const job of ["export-orders", "db-backup", "renew-certificates"])
      await this.#rimrock("job", "run", job);
    for (const run of mix.QUEUED_RUNS) await this.#rimrock("run", "--detach", ...run);
    await this.#apply([mix.web("2.3.1", "256M")], "--wait");
    await this.#apply([mix.web("2.4.0", "512M")], "--wait");
    writeFileSync(ready, "");
  }

  /** The README's picture: `ml` uses what is free, and `shop` gets its share when it has work. */
  async shareBetweenTwoTeams(): Promise<never> {
    await this.#apply(mix.HEALTHY, "--wait");
    await this.#rimrock("run", "--detach", ...mix.batch("sweep", "ml", 2_000));
    for (let round = 1; ; round++) {
      await sleep(180_000);
      await this.#rimrock("run", "--detach", ...mix.batch(`thumbnails-${round}`, "shop", 12));
      await sleep(180_000);
    }
  }

  /** Changes the load every two minutes, forever. */
  async vary(): Promise<never> {
    for (let step = 0; ; step++) {
      try {
        if (step % 3 === 0) await this.#rimrock("run", "--detach", ...mix.tests(4810 + step / 3));
        await this.#rimrock("service", "demand", "shop/web", String(DEMAND[step % DEMAND.length]));
      } catch (error) {
        // Whoever looks at the cluster may also stop or delete things in it.
        console.error(error);
      }
      await sleep(120_000);
    }
  }
}
