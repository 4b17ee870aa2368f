/** Remembers what has passed, for `.ci/run --resume`. A record is a file named after its inputs. */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Checkout, hashOf, type Inputs, inputsOf } from "./inputs.ts";

/** The inputs do not include Debian's packages, so an old record proves little. */
const KEEP_MS = 7 * 24 * 3_600_000;

/** `runtime` is a name. The versions of the other Nodes are pinned in the checkout. */
export type Check =
  | { readonly kind: "npm test" }
  | { readonly kind: "file"; readonly file: string; readonly runtime: string | undefined };

export class Records {
  readonly #folder: string;
  readonly #readCheckout: () => Checkout;
  readonly #atStart: Inputs;

  /** Call this before any test starts. */
  constructor(folder: string, readCheckout: () => Checkout) {
    this.#folder = folder;
    this.#readCheckout = readCheckout;
    this.#atStart = inputsOf(readCheckout());
    mkdirSync(folder, { recursive: true });
    for (const name of readdirSync(folder).filter((it) => /^[0-9a-f]{64}\.passed$/.test(it))) {
      const path = join(folder, name);
      if (Date.now() - statSync(path).mtimeMs > KEEP_MS) rmSync(path);
    }
  }

  has(check: Check): boolean {
    return existsSync(this.#pathOf(check, this.#atStart));
  }

  /** Leaves out a check whose inputs were edited during the run: either version may have run. */
  add(checks: readonly Check[]): void {
    const now = inputsOf(this.#readCheckout());
    for (const check of checks) {
      const path = this.#pathOf(check, this.#atStart);
      if (path === this.#pathOf(check, now)) writeFileSync(path, `${JSON.stringify(check)}\n`);
    }
  }

  remove(checks: readonly Check[]): void {
    for (const check of checks) rmSync(this.#pathOf(check, this.#atStart), { force: true });
  }

  #pathOf(check: Check, inputs: Inputs): string {
    const files = check.kind === "file" ? inputs.of(check.file) : inputs.all;
    return join(this.#folder, `${hashOf(JSON.stringify(check), process.version, files)}.passed`);
  }
}
