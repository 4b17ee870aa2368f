/**
 * Counts the round trips that commands wait for, one after another, when both the user and the
 * agent are far from the control plane. Each command runs with two delays, and the difference
 * leaves out the time that does not depend on the network.
 */
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { Operator } from "../../worker/sdk/operator.ts";
import { defined } from "../../worker/std/assert.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
} from "../e2e/harness.ts";
import { finished } from "../frameworks/reach/balanced.ts";
import { makeAuthority } from "../support/authority.ts";
import { DESKTOP, launchBrowser } from "../ui/browser.ts";
import { type DelayingProxy, delayingProxy } from "./delaying-proxy.ts";
import { type Benchmark, type Figure, PLAIN_NODE } from "./figure.ts";
import { type TlsFront, tlsFront } from "./tls-front.ts";

const NEAR_MS = 100;
const FAR_MS = 300;
const ROUNDS = 2;
/** A browser's own time varies more than a command's, so its delays are this many times longer. */
const PAGE_SCALE = 3;

const trips = (name: string, atMost: number): Figure => ({
  name,
  unit: "round trips",
  budget: { atMost },
});
const figures = {
  process: trips("rimrock run → its process runs", 4),
  output: trips("rimrock run → first output", 6),
  run: trips("rimrock run, whole command", 8),
  logs: trips("rimrock logs -f → first output", 5),
  tail: trips("rimrock logs -f --tail 10 → first output", 5),
  wholeLog: trips("rimrock logs, whole command", 5),
  exec: trips("rimrock exec → first output", 5),
  deploy: trips("rimrock service deploy --wait, whole command", 6),
  findings: trips("the UI's overview → its findings", 7),
  overview: trips("the UI's overview, whole page", 8),
};
type Step = keyof typeof figures;
type PageStep = "findings" | "overview";

export const distant: Benchmark = {
  name: "distant",
  comparable: true,
  async measure({ root = ROOT }) {
    const proxies: DelayingProxy[] = [];
    let front: TlsFront | undefined;
    const authority = makeAuthority(newFolder(), "localhost");
    const browser = await launchBrowser([trustFlag(authority.cert)]);
    try {
      const { url } = await startCluster({ agents: 0, root });
      const [proxy, agentProxy] = [await delayingProxy(url), await delayingProxy(url)];
      // A browser uses HTTP/2 only over TLS, and would otherwise wait for six connections.
      front = await tlsFront(url, authority);
      const browserProxy = await delayingProxy(front.url);
      proxies.push(proxy, agentProxy, browserProxy);
      const operator = new Operator({ master: url });
      await startTalker(operator, { root, master: agentProxy.url });
      const timeWith = async (roundTripMs: number): Promise<Record<Step, number>> => {
        for (const each of proxies) each.roundTripMs = roundTripMs;
        browserProxy.roundTripMs *= PAGE_SCALE;
        const ofCommands = await timeCommands(operator, { proxy, root });
        return { ...ofCommands, ...(await timeOverview(browser, browserProxy)) };
      };
      // The first launch and the first command are slower than later ones.
      await timeWith(0);
      const rounds: Record<"near" | "far", Record<Step, number>>[] = [];
      for (let round = 0; round < ROUNDS; round++)
        rounds.push({ near: await timeWith(NEAR_MS), far: await timeWith(FAR_MS) });
      // `Object.keys` forgets the keys' type.
      return (Object.keys(figures) as Step[]).map((step) => ({
        figure: figures[step],
        samples: rounds.map(({ near, far }) =>
          Math.round((far[step] - near[step]) / (FAR_MS - NEAR_MS)),
        ),
      }));
    } finally {
      await browser.close();
      for (const proxy of proxies) proxy.close();
      front?.close();
      await endEverything();
    }
  },
};

/** Starts an agent, and on it the service that `logs` and `exec` use. */
async function startTalker(
  { services }: Operator,
  { root, master }: { readonly root: string; readonly master: string },
): Promise<void> {
  startProcess(process.execPath, [
    join(root, "agent/bin/rimrock-agent.mjs"),
    ...["--master", master, "--work-dir", newFolder(), "--containerizer", "process"],
  ]);
  const talker = { id: "/talker", cmd: "echo hello; exec sleep 600", cpus: 0.1, mem: 32 };
  await finished(services, await services.deploy(talker, { anyway: true }));
}

/** Milliseconds from each command's first connection, because the time before it varies most. */
async function timeCommands(
  { services }: Operator,
  { proxy, root }: { readonly proxy: DelayingProxy; readonly root: string },
): Promise<Record<Exclude<Step, PageStep>, number>> {
  const command = (name: readonly string[], rest: readonly string[]): TestProcess => {
    proxy.openedMs.length = 0;
    return rimrock([...name, "--master", proxy.url, ...rest], { ...PLAIN_NODE, root });
  };
  const elapsed = (untilMs = Date.now()): number =>
    untilMs - defined(proxy.openedMs[0], "the command has connected");
  const firstOutputOf = async (started: TestProcess): Promise<number> => {
    await untilOutput(started);
    const ms = elapsed();
    started.child.kill("SIGKILL");
    await started.ended;
    return ms;
  };

  const run = command(["run"], ["--cpus", "0.1", "--", "date", "+%s%3N"]);
  await untilOutput(run);
  const output = elapsed();
  await succeed(run);
  const ofRun = { process: elapsed(Number(run.out[0])), output, run: elapsed() };

  const logs = await firstOutputOf(command(["logs"], ["-f", "talker"]));
  const tail = await firstOutputOf(command(["logs"], ["-f", "--tail", "10", "talker"]));
  await succeed(command(["logs"], ["talker"]));
  const wholeLog = elapsed();
  const exec = await firstOutputOf(command(["exec"], ["talker", "--", "echo", "hello"]));

  const file = join(newFolder(), "web.json");
  writeFileSync(file, JSON.stringify({ id: "/web", cmd: "exec sleep 600", cpus: 0.1, mem: 32 }));
  await succeed(command(["service", "deploy"], [file, "--wait"]));
  const deploy = elapsed();
  await finished(services, await services.delete("/web"));
  return { ...ofRun, logs, tail, wholeLog, exec, deploy };
}

/** Chromium caches nothing from a server whose certificate error it merely ignores. */
function trustFlag(certificate: string): string {
  const key = new X509Certificate(certificate).publicKey.export({ type: "spki", format: "der" });
  return `--ignore-certificate-errors-spki-list=${createHash("sha256").update(key).digest("base64")}`;
}

/** Milliseconds from the start of the navigation, divided by `PAGE_SCALE`. The cache is empty. */
async function timeOverview(
  browser: Browser,
  proxy: DelayingProxy,
): Promise<Record<PageStep, number>> {
  const page = await browser.newPage({ viewport: DESKTOP });
  const untilShown = async (selectors: readonly string[]): Promise<number> => {
    const shown = await page.waitForFunction(
      (all) => all.every((selector) => document.querySelector(selector)) && performance.now(),
      selectors,
    );
    return Number(await shown.jsonValue()) / PAGE_SCALE;
  };
  await page.goto(`${proxy.url}/ui/`, { waitUntil: "commit" });
  const findings = await untilShown([".health-states"]);
  const overview = await untilShown([".feed", "canvas"]);
  await page.close();
  return { findings, overview };
}

/** Throws if the command ends with nothing on stdout. */
async function untilOutput(started: TestProcess): Promise<void> {
  const stdout = defined(started.child.stdout, "it is a pipe");
  const first = await Promise.race([once(stdout, "data"), started.ended]);
  if (!Array.isArray(first)) throw new Error(`ended without output:\n${textOf(started)}`);
}
