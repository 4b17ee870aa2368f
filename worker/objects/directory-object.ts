/** The deployment's one directory object. Its whole prototype is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { Directory } from "../directory/directory.ts";
import type { Env } from "./env.ts";
import { DIRECTORY_METHODS, expose } from "./methods.ts";
import { Probe, type ProbeCall, type ProbeReply } from "./probe.ts";

export class DirectoryObject extends DurableObject<Env> {
  readonly #directory = new Directory(this.ctx.storage.kv);
  readonly #probe = new Probe(this.ctx, this.env, { clusterId: "" });

  static {
    expose(DirectoryObject.prototype, DIRECTORY_METHODS, (self, call) => call(self.#directory));
  }

  probe(call: ProbeCall): Promise<ProbeReply> {
    return this.#probe.serve(call);
  }
}
