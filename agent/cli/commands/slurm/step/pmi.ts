/**
 * PMI, by which the tasks of an MPI program find each other: a shared table and a barrier. This is
 * version 1 of its protocol, which MPICH and the libraries derived from it speak by default.
 */

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import type { Variables } from "./caller.ts";
import type { Exit } from "./messages.ts";

const VALUE_MAX = 1_024;

export interface PmiLinks {
  reply(rank: number, line: string): void;
  /** Ends the step. */
  abort(why: string, code?: number): void;
}

export class PmiServer {
  readonly #links: PmiLinks;
  readonly #size: number;
  readonly #table = new Map<string, string>();
  readonly #name = `step${randomUUID().slice(0, 8)}`;
  readonly #atBarrier = new Set<number>();
  /** The tasks between MPI_Init and MPI_Finalize. */
  readonly #active = new Set<number>();
  #ended: number | undefined;

  /** `nodes`: the index of each rank's node. */
  constructor(nodes: readonly number[], links: PmiLinks) {
    this.#links = links;
    this.#size = nodes.length;
    const mapping = mappingOf(nodes);
    // Without it, MPICH finds the neighbors of a rank by their hostnames.
    if (mapping.length < VALUE_MAX) this.#table.set("PMI_process_mapping", mapping);
  }

  handle(rank: number, line: string): void {
    const pairs = line.matchAll(/(value)=(.*)|(\S+?)=(\S*)/g);
    const fields = Object.fromEntries([...pairs].map((it) => [it[1] ?? it[3], it[2] ?? it[4]]));
    const reply = this.#replyTo(rank, fields);
    if (reply !== undefined) this.#links.reply(rank, `cmd=${reply}`);
  }

  /** The others would wait for it forever. */
  ended({ rank, code }: Exit): void {
    this.#ended ??= rank;
    if (this.#active.has(rank) && code !== 0)
      this.#links.abort(`task ${rank} ended before MPI_Finalize`, code);
    else this.#checkBarrier();
  }

  #replyTo(rank: number, fields: Variables): string | undefined {
    const { cmd, key = "", value = "" } = fields;
    const unsupported = (what: string): undefined =>
      void this.#links.abort(`task ${rank} needs ${what}, which srun lacks; use mpirun instead`);
    switch (cmd) {
      case "init":
        if (fields.pmi_version !== "1") return unsupported(`PMI version ${fields.pmi_version}`);
        this.#active.add(rank);
        return "response_to_init pmi_version=1 pmi_subversion=1 rc=0";
      case "get_maxes":
        return `maxes rc=0 kvsname_max=256 keylen_max=64 vallen_max=${VALUE_MAX}`;
      case "get_appnum":
        return "appnum rc=0 appnum=0";
      case "get_universe_size":
        return `universe_size rc=0 size=${this.#size}`;
      case "get_my_kvsname":
        return `my_kvsname rc=0 kvsname=${this.#name}`;
      case "put":
        this.#table.set(key, value);
        return "put_result rc=0 msg=success";
      case "get":
        if (!this.#table.has(key)) return "get_result rc=-1 msg=key_not_found value=unknown";
        return `get_result rc=0 msg=success value=${this.#table.get(key)}`;
      case "barrier_in":
        this.#atBarrier.add(rank);
        return void this.#checkBarrier();
      case "finalize":
        this.#active.delete(rank);
        return "finalize_ack rc=0";
      case "abort":
        return void this.#links.abort(
          `task ${rank} called MPI_Abort`,
          Number(fields.exitcode) & 255,
        );
      default:
        return unsupported(`the PMI command '${cmd ?? fields.mcmd}'`);
    }
  }

  #checkBarrier(): void {
    if (this.#atBarrier.size > 0 && this.#ended !== undefined)
      this.#links.abort(`task ${this.#ended} ended while the other tasks of MPI wait for it`);
    if (this.#atBarrier.size < this.#size) return;
    for (const rank of this.#atBarrier) this.#links.reply(rank, "cmd=barrier_out rc=0");
    this.#atBarrier.clear();
  }
}

/** Each block is a first node, a number of nodes, and the ranks on each of them. */
export function mappingOf(nodes: readonly number[]): string {
  const blocks: [first: number, count: number, ranks: number][] = [];
  for (let rank = 0; rank < nodes.length;) {
    const node = nodes[rank] ?? 0;
    const first = rank;
    while (nodes[rank] === node) rank++;
    const last = blocks.at(-1);
    if (last && last[0] + last[1] === node && last[2] === rank - first) last[1]++;
    else blocks.push([node, 1, rank - first]);
  }
  return `(vector,${blocks.map((block) => `(${block.join()})`).join()})`;
}

/**
 * Without a server, a program that needs PMIx runs each task as rank 0 of a world of its own. So it
 * is told of one, which only notices that it was called. Returns the variables that name it.
 */
export async function watchForPmix(onCall: () => void): Promise<Variables> {
  const namespace = randomUUID();
  const server = createServer((socket) => {
    let greeting = "";
    socket.on("error", () => socket.destroy());
    socket.on("data", (chunk) => {
      greeting = greeting.slice(-namespace.length) + chunk.toString("latin1");
      if (greeting.includes(namespace)) onCall();
    });
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const address = server.address();
  const uri = `${namespace}.0;tcp4://127.0.0.1:${typeof address === "object" && address?.port}`;
  const uris = ["2", "21", "3", "4", "41"].map((version) => [`PMIX_SERVER_URI${version}`, uri]);
  // Recent releases of MPICH speak both, and refuse to choose.
  return { ...Object.fromEntries(uris), PMIX_NAMESPACE: namespace, MPIR_CVAR_PMI_VERSION: "1" };
}
