/** The command `rimrock` on a cluster in this process. */

import { commands } from "../../../agent/cli/commands/index.ts";
import { runCli } from "../../../agent/cli/toolkit/command-line/cli.ts";
import { type Clock, systemClock } from "../../../worker/sdk/clock.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { FakeKeyboard } from "../../sdk/cli/fake-cli.ts";
import { type ClusterOptions, startCluster } from "../support/cluster.ts";

/** Proves itself and stops without any time passing. */
export function app(
  id: string,
  { rimrock, ...fields }: Record<string, unknown> & { rimrock?: object } = {},
) {
  return {
    id,
    cmd: "serve",
    cpus: 1,
    ...fields,
    rimrock: { proofSeconds: 0, drainSeconds: 0, ...rimrock },
  };
}

export const WITH_VOLUME = {
  container: {
    type: "MESOS",
    volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }],
  },
};

/** This cluster responds at once, so polls need not wait. Longer timers are deadlines, and stay. */
const clock: Clock = {
  now: systemClock.now,
  after: (ms, callback) => systemClock.after(ms <= 1_000 ? ms / 10 : ms, callback),
};

interface RunOptions {
  /** Sent to standard input as JSON. */
  readonly input?: unknown;
  /** Typed at a terminal. */
  readonly answer?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** Serves every host but the cluster's. */
  readonly elsewhere?: (request: Request) => Response;
}

export async function openShell(options: ClusterOptions = {}) {
  const cluster = await startCluster(options);
  const operator = new Operator({
    master: cluster.url,
    transport: inProcessTransport(cluster.fetch),
    clock,
  });

  function start(line: string, { input, answer, environment, elsewhere }: RunOptions = {}) {
    const keyboard = new FakeKeyboard();
    if (answer !== undefined)
      Object.assign(keyboard, { isTerminal: true, window: { rows: 24, columns: 80 } });
    Object.assign(keyboard, { isRedirected: input !== undefined });
    keyboard.type(answer ?? JSON.stringify(input) ?? "");
    keyboard.end();
    const printed = { out: "", err: "" };
    let onPrint = (): void => {};
    const writer = (stream: "out" | "err") => (text: string | Uint8Array) => {
      printed[stream] += Buffer.from(text).toString();
      onPrint();
    };
    const send = async (request: Request) =>
      elsewhere && !request.url.startsWith(cluster.url)
        ? elsewhere(request)
        : cluster.site.edge.fetch(request);
    const ended = runCli(line.split(" "), commands, {
      terminal: { colour: false, out: writer("out"), err: writer("err") },
      keyboard,
      environment: {
        RIMROCK_MASTER: cluster.url,
        RIMROCK_TOKEN: cluster.site.admin,
        ...environment,
      },
      transport: () => inProcessTransport(send),
      timing: { clock },
      onReaderGone: () => {},
      onInterrupt: () => () => {},
    });
    const heard = (text: string) =>
      new Promise<void>((resolve, reject) => {
        onPrint = () => void (printed.err.includes(text) && resolve());
        onPrint();
        void ended.then(() => reject(new Error(`it ended with: ${printed.err}`)));
      });
    return {
      says: (text: string) => cluster.until(heard(text)),
      end: async () => ({ code: await cluster.until(ended), ...printed }),
    };
  }

  /** Also lets a few seconds pass afterwards. */
  async function run(line: string, how?: RunOptions) {
    const result = await start(`service ${line}`, how).end();
    await cluster.advance(3_000);
    return result;
  }

  const deploy = (input: unknown, ...flags: string[]) =>
    run(["deploy -", ...flags].join(" "), { input });
  return { cluster, services: operator.services, operator, start, run, deploy };
}
