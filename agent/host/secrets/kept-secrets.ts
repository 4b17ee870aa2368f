/**
 * With `--keep-secrets`, the secrets of the tasks that the agent may restart, until they end:
 *
 *   <work directory>/secrets/kept/<container>
 *
 * An earlier release takes `kept` for the folder of a container that has ended, and deletes it.
 */
import { chmodSync, existsSync, readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { ANSWER_JSON } from "../../../worker/protocol/limits.ts";
import { decodeJsonWithin, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { errnoOf, makeDirectory, readIfReadable } from "../../system/files.ts";
import { writeWholeFile } from "../../system/whole-file.ts";
import { KEPT_FOLDER, rootOf } from "./secret-files.ts";
import { SecretValues } from "./secret-values.ts";

export class KeptSecrets {
  readonly #folder: string;
  readonly #log: (line: string) => void;
  /** The names of the files, so that other containers cost no system call. */
  readonly #names: Set<string>;

  constructor(workDirectory: string, log: (line: string) => void) {
    this.#folder = join(rootOf(workDirectory), KEPT_FOLDER);
    this.#log = log;
    this.#names = new Set(existsSync(this.#folder) ? readdirSync(this.#folder) : []);
  }

  /** Reads the secrets of these containers, and deletes all others. */
  recover<Id extends string>(wanted: readonly Id[]): ReadonlyMap<Id, SecretValues> {
    const found = new Map<Id, SecretValues>();
    for (const name of this.#names) {
      const id = wanted.find((each) => each === name);
      const text = (id && readIfReadable(join(this.#folder, id))) ?? "";
      const read = decodeJsonWithin("rimrock.link.SecretsResponse", text, ANSWER_JSON);
      if (id && read.ok) found.set(id, new SecretValues(read.value.secrets ?? []));
      else this.remove(name);
      if (id && !read.ok) this.#log(`deleted the unreadable secrets of container ${id}`);
    }
    return found;
  }

  /** Does nothing if the container's secrets are stored already. */
  add(id: string, { secrets }: SecretValues): void {
    if (this.#names.has(id)) return;
    try {
      makeDirectory(this.#folder, 0o700);
      // Tasks reach their secret files through the parent.
      chmodSync(dirname(this.#folder), 0o711);
      writeWholeFile(
        join(this.#folder, id),
        encodeJson("rimrock.link.SecretsResponse", { secrets }),
      );
      this.#names.add(id);
    } catch (cause) {
      this.#log(
        `cannot store the secrets of container ${id} in ${this.#folder}, so it needs the control plane after a reboot: ${errnoOf(cause)}`,
      );
    }
  }

  remove(id: string): void {
    if (!this.#names.delete(id)) return;
    const path = join(this.#folder, id);
    try {
      rmSync(path, { force: true });
    } catch (cause) {
      this.#log(
        `cannot remove the secrets in ${path}: ${errnoOf(cause)}; delete the file manually`,
      );
    }
  }
}
