/** A user at a shell: runs `rimrock` against a deployment in memory, with a home of its own. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { commands } from "../../agent/cli/commands/index.ts";
import { runCli } from "../../agent/cli/toolkit/command-line/cli.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { FakeKeyboard } from "../sdk/cli/fake-cli.ts";

export const SITE = "https://master.example";

interface Given {
  readonly env?: Readonly<Record<string, string>>;
  readonly input?: string;
  readonly keyboard?: FakeKeyboard;
}

export class User {
  readonly home = mkdtempSync(join(tmpdir(), "rimrock-home-"));
  readonly contextsFile = join(this.home, ".config/rimrock/contexts.json");
  /** The deployment answers them all, whatever their host. */
  readonly requests: Request[] = [];
  readonly site: TestDeployment;

  constructor(site: TestDeployment) {
    this.site = site;
    onTestFinished(() => rmSync(this.home, { recursive: true }));
  }

  /** Logged in, by default to a new deployment. */
  static async admin(site?: TestDeployment): Promise<User> {
    const user = new User(site ?? (await TestDeployment.start()));
    await user.json(`login ${SITE}`, { input: user.site.admin });
    return user;
  }

  file(content: string | Uint8Array, name = "file"): string {
    writeFileSync(join(this.home, name), content);
    return join(this.home, name);
  }

  /** `line` is split at blanks. */
  async run(line: string, { env, input = "", keyboard = new FakeKeyboard() }: Given = {}) {
    const said = { out: "", err: "" };
    const writer = (stream: keyof typeof said) => (piece: string | Uint8Array) => {
      said[stream] += Buffer.from(piece).toString();
    };
    keyboard.type(input);
    keyboard.end();
    const transport = inProcessTransport((request) => {
      this.requests.push(request);
      request.headers.set("CF-Connecting-IP", "192.0.2.1");
      return this.site.edge.fetch(request);
    });
    const running = runCli(line.split(" "), commands, {
      terminal: { colour: false, out: writer("out"), err: writer("err") },
      keyboard,
      environment: { HOME: this.home, ...env },
      transport: () => transport,
      onReaderGone: () => {},
      onInterrupt: () => () => {},
    });
    return { code: await this.site.settle(running), ...said };
  }

  /** The output of a command that must succeed. */
  async json(line: string, given?: Given) {
    const { code, out, err } = await this.run(`${line} --json`, given);
    if (code !== 0) throw new Error(err);
    return JSON.parse(out);
  }

  /** The message of a command that must fail. */
  async refusal(line: string, given?: Given): Promise<string> {
    const { code, out, err } = await this.run(line, given);
    if (code === 0 || out !== "") throw new Error(`it was not refused: ${out}`);
    return err;
  }
}
