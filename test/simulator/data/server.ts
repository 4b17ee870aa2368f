/** One installation of the production edge and control plane, and the real CLI in front of it. */
import { commands } from "../../../agent/cli/commands/index.ts";
import { runCli } from "../../../agent/cli/toolkit/command-line/cli.ts";
import { ControlPlane } from "../../../agent/testing/hosts/control-plane.ts";
import { memoryDirectory } from "../../../agent/testing/hosts/directory.ts";
import { afterIo } from "../../../agent/testing/real-work.ts";
import { MASTER_URL, runtimeOf } from "../../../agent/testing/test-edge.ts";
import { realms } from "../../../worker/api/realms.ts";
import { Keys, newRootSecret } from "../../../worker/auth/keys.ts";
import { signAdminToken } from "../../../worker/auth/tokens.ts";
import { createApp } from "../../../worker/http/app.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { FakeKeyboard } from "../../sdk/cli/fake-cli.ts";
import { clusterLink } from "../agent-link.ts";
import type { Host } from "./host.ts";
import type { DataWorld } from "./world.ts";

const secrets = [newRootSecret()];
const adminToken = await signAdminToken(new Keys(secrets));

export class Server {
  readonly link: ReturnType<typeof clusterLink>;
  readonly plane: ControlPlane;
  /** Ends the running command as SIGKILL would. */
  killCommand = (): void => {};
  readonly #world: DataWorld;
  readonly #edge: ReturnType<typeof createApp>;
  readonly #relayIds = new Set<string>();

  constructor(world: DataWorld, hosts: readonly Host[]) {
    const directory = memoryDirectory();
    const plane = new ControlPlane({
      clock: world.clock,
      random: world.dice("master"),
      listed: { clusterId: "default", directory },
      observeRelay: (id) => void this.#relayIds.add(id),
    });
    const call = async (_relayId, agentId, { volume }, body) =>
      (await hosts.find(({ id }) => id === agentId)?.transfer(volume, body)) ??
      new Response("the agent does not respond", { status: 503 });
    const cluster = { ...plane.cluster, relay: () => ({ call }) };
    this.#edge = createApp(
      { directory, cluster: () => cluster },
      { secrets, openRealms: realms, version: "1", runtime: runtimeOf(world), log() {} },
    );
    [this.#world, this.plane, this.link] = [world, plane, clusterLink(plane)];
  }

  crash(downMs: number): void {
    const { plane } = this;
    const relays = [...this.#relayIds].map((id) => plane.relay(id));
    for (const object of [plane.master, plane.framework("services"), ...relays]) {
      object.evict();
      object.downUntilMs = Math.max(object.downUntilMs, plane.clock.nowMs + downMs);
    }
  }

  /** `code` is undefined if the command was killed. */
  async cli(
    line: string,
    input = "",
    onText = (_text: string) => {},
  ): Promise<{ code: number | undefined; text: string }> {
    let [text, isKilled] = ["", false];
    // An `apply` that takes a volume over imports more code midway. Imports end in order.
    const awaitImport = (): void => {
      if (text.includes("this takes over the volume"))
        void this.#world.real(() =>
          import("../../../worker/sdk/volume-operations/rename.ts").then(afterIo),
        );
    };
    const print = (piece) => {
      text += Buffer.from(piece);
      awaitImport();
      onText(text);
    };
    const keyboard = Object.assign(new FakeKeyboard(), { isRedirected: true });
    keyboard.type(input);
    keyboard.end();
    const { clock, random } = this.#world.timing;
    // A command may import its code first, which takes real time.
    let loaded = (): void => {};
    const loading = new Promise<void>((resolve) => (loaded = resolve));
    void this.#world.real(() => loading);
    const after = (ms, action) => {
      loaded();
      return clock.after(ms, () => isKilled || action());
    };
    const send = async (request: Request) => {
      await new Promise<void>((resolve) => after(this.#world.delayMs("cli"), resolve));
      return await this.#edge.fetch(request).finally(awaitImport);
    };
    const code = await new Promise<number | undefined>((resolve, reject) => {
      this.killCommand = () => resolve(undefined);
      runCli(line.split(" "), commands, {
        terminal: { colour: false, out: print, err: print },
        keyboard,
        environment: { RIMROCK_MASTER: MASTER_URL },
        transport: () => inProcessTransport(send),
        timing: { random, clock: { ...clock, after } },
        onReaderGone: () => {},
        onInterrupt: () => () => {},
      })
        .finally(loaded)
        .then(resolve, reject);
    });
    isKilled = true;
    return { code, text };
  }

  /** The commands for these two need real files and timers, so the routes are called directly. */
  export(): Promise<string> {
    return this.#post("/export", {});
  }

  async import(file: string): Promise<void> {
    let previous: string | undefined;
    for (const line of file.trim().split("\n")) {
      await this.#post("/import", { line, previous });
      previous = JSON.parse(line).sha256;
    }
  }

  async #post(path: string, message: object): Promise<string> {
    const headers = { Authorization: `Bearer ${adminToken}`, "Content-Type": "application/json" };
    const init = { method: "POST", headers, body: JSON.stringify(message) };
    for (;;) {
      const response = await this.#edge.fetch(new Request(MASTER_URL + path, init));
      if (response.ok) return await response.text();
      if (response.status < 500) throw new Error(`${path}: ${await response.text()}`);
      await this.#world.sleep(5_000);
    }
  }
}
