/** The deployment's one directory object. Every method with a string name is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { Directory } from "../directory/directory.ts";
import type { DirectoryPort } from "../ports/ports.ts";
import type { Served } from "../runtime/runtime.ts";

export class DirectoryObject extends DurableObject implements Served<DirectoryPort> {
  readonly #directory = new Directory(this.ctx.storage.kv);

  listing(...args: Parameters<Directory["listing"]>) {
    return this.#directory.listing(...args);
  }

  change(...args: Parameters<Directory["change"]>) {
    return this.#directory.change(...args);
  }

  lifeOf(...args: Parameters<Directory["lifeOf"]>) {
    return this.#directory.lifeOf(...args);
  }

  setLife(...args: Parameters<Directory["setLife"]>) {
    return this.#directory.setLife(...args);
  }

  carry(...args: Parameters<Directory["carry"]>) {
    return this.#directory.carry(...args);
  }

  carried(...args: Parameters<Directory["carried"]>) {
    return this.#directory.carried(...args);
  }

  addRelay(...args: Parameters<Directory["addRelay"]>) {
    return this.#directory.addRelay(...args);
  }

  relaysOf(...args: Parameters<Directory["relaysOf"]>) {
    return this.#directory.relaysOf(...args);
  }

  removeRelay(...args: Parameters<Directory["removeRelay"]>) {
    return this.#directory.removeRelay(...args);
  }
}
