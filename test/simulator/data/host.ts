/** A machine with the production agent core. A volume's content is a list of record numbers. */
import { volumeState } from "../../../agent/core/operations.ts";
import { type LinkServer, MemoryAgent } from "../../../agent/testing/hosts/agent.ts";
import type { Programs } from "../../../agent/testing/hosts/programs.ts";
import { volumeErrors } from "../../../worker/api/agent-errors.ts";
import { agentInfo } from "../agent-node.ts";
import type { DataWorld } from "./world.ts";

const answerOf = ({ body, ...init }) => new Response(body, init);

export class Host extends MemoryAgent {
  /** The volumes that were uploaded, restored or in a good backup. */
  readonly established = new Set<string>();
  readonly #world: DataWorld;

  constructor(world: DataWorld, name: string, link: () => LinkServer, programs: Partial<Programs>) {
    const controlPlane = {
      serve: new Proxy({}, { get: (_, verb) => link().serve[verb] }),
      acceptSocket: (path: string) => link().acceptSocket(path),
    };
    const info = agentInfo(name, { cpus: world.hostCpus, mem: 16_384, disk: 16_384, ports: 1_000 });
    const facts = { limits: { networks: [{ name: "rimrock-private", tunnels: true }] } };
    super(world, { name, info, controlPlane, link: "auto", programs, facts });
    this.#world = world;
  }

  read(volume: string): number[] {
    return (this.machine.volumes.get(volume)?.match(/\d+/g) ?? []).map(Number);
  }

  stateOf(role: string, persistenceId: string) {
    return this.state && volumeState(this.state, { role, persistenceId });
  }

  fill(volume: string, content: string): void {
    this.machine.volumes.set(volume, content);
    this.established.add(volume);
  }

  /** Stands in for the agent's tar archives, with the same conditions. */
  async transfer({ role, persistence_id: id, measured_id, upload, link }, body?: ReadableStream) {
    if (measured_id) return Response.json({ used_mb: 1 });
    const content = await new Response(body).text();
    await this.#world.sleep(this.#world.between("transfer", 100, 2_000));
    if (this.isCut() || !this.state) return undefined;
    if (link) return this.#link(role, link);
    const state = this.stateOf(role, id);
    if (state !== "IDLE") return new Response(`the volume is ${state}`, { status: 409 });
    if (!upload) return new Response(` ${this.read(id)}`);
    this.fill(id, content);
    return Response.json({ received: content.length });
  }

  /** A rename gives the new volume hard links to the files of the old one. */
  #link(role: string, { id, from_id, is_probe }): Response {
    const states = [id, from_id ?? id].map((it) => this.stateOf(role, it));
    if (is_probe && states[0] === "MISSING") return answerOf(volumeErrors.VOLUME_PENDING(id));
    if (!states.every((it) => it === "IDLE" || (is_probe && it === "IN_USE")))
      return answerOf(volumeErrors.LINK_REFUSED(`the volumes are ${states}`));
    if (!is_probe) this.fill(id, ` ${this.read(from_id)}`);
    return Response.json({ has_rest: false });
  }

  protected exited(reason): void {
    throw new Error(`agent ${this.name} exited: ${JSON.stringify(reason)}`);
  }

  protected serveCall(): void {
    throw new Error("the server passes calls to `transfer`");
  }
}
