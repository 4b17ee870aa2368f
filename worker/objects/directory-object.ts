/** The deployment's one directory object. Its whole prototype is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { Directory } from "../directory/directory.ts";
import { DIRECTORY_METHODS, expose } from "./methods.ts";

export class DirectoryObject extends DurableObject {
  readonly #directory = new Directory(this.ctx.storage.kv);

  static {
    expose(DirectoryObject.prototype, DIRECTORY_METHODS, (self, call) => call(self.#directory));
  }
}
