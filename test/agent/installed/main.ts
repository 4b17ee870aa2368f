/**
 * `npm run installed`: installs the agent under a real systemd in a virtual machine, reboots, and
 * uninstalls it. It takes minutes, so it is not part of `npm test`. Needs QEMU, cpio and busybox as
 * the tests do, and Debian's mmdebstrap. `npm run installed -- server` follows the self-hosting
 * guide instead, and `-- network` puts the machine into a cluster: see `network-rules.ts`.
 */
import { copyFile, readFile, writeFile } from "node:fs/promises";
import { brotliDecompressSync } from "node:zlib";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { endEverything } from "../../e2e/harness.ts";
import { packNode } from "../../support/node-mirror.ts";
import { bundle, type Guest, runMachine } from "./machine.ts";
import { networkRules, openSite } from "./network-rules.ts";
import { rules as agentRules } from "./rules.ts";
import { installPackage, SERVER_RULES } from "./server.ts";

const TIMEOUT_MS = 2_400_000;

/** `failure` is empty if the rule holds. */
type Outcome = { readonly rule: string; readonly failure: string; readonly ms: number };

const SCENARIOS: Readonly<Record<string, { rules: readonly string[]; run(): Promise<void> }>> = {
  agent: {
    rules: agentRules.map(({ rule }) => rule),
    run: () => runInGuest("guest.ts", { hasNode: false, prepare: addReleases }),
  },
  server: {
    rules: Object.values(SERVER_RULES),
    run: () => runInGuest("server-guest.ts", { hasNode: true, prepare: installPackage }),
  },
  network: { rules: Object.keys(networkRules), run: runNetwork },
};

const scenario = SCENARIOS[process.argv[2] ?? "agent"];
if (scenario === undefined) throw new Error(`choose one of ${Object.keys(SCENARIOS).join(", ")}`);
const failures = new Map<string, string>();
await scenario.run();
const { rules } = scenario;
const untried = rules.filter((rule) => !failures.has(rule));
for (const rule of untried) process.stdout.write(`UNTRIED ${rule}\n`);
const bad = [...failures.values()].filter((failure) => failure !== "").length + untried.length;
process.stdout.write(`${rules.length - bad} of ${rules.length} rules hold\n`);
process.exitCode = bad === 0 ? 0 : 1;

function report({ rule, failure, ms }: Outcome): void {
  failures.set(rule, failure);
  process.stdout.write(`${failure === "" ? "ok    " : "FAILED"} ${rule} (${ms} ms)\n`);
  if (failure !== "") process.stdout.write(`${failure}\n`);
}

/** `program`: a file beside this one, which runs after each boot and prints the outcomes. */
async function runInGuest(program: string, guest: Omit<Guest, "script">): Promise<void> {
  const timer = setTimeout(() => {
    process.stderr.write(`the machine is not done after ${TIMEOUT_MS / 60_000} minutes\n`);
    process.exit(1);
  }, TIMEOUT_MS);
  const prepare = async (root: string): Promise<void> => {
    await bundle(`test/agent/installed/${program}`, `${root}/guest/guest.mjs`);
    await guest.prepare(root);
  };
  await runMachine({ ...guest, prepare, script: "exec /guest/node /guest/guest.mjs" }, (line) => {
    const [, json] = /^CHECK (\{.*\})$/.exec(line) ?? [];
    if (json === undefined) process.stdout.write(`    ${line}\n`);
    else report(JSON.parse(json));
  });
  clearTimeout(timer);
}

async function addReleases(root: string): Promise<void> {
  await copyFile(`${await bundleIntoCache()}/rimrock-agent.mjs`, `${root}/guest/release.mjs`);
  const earlier = await readFile("test/compat/releases/ab29c742-agent.mjs.br");
  await writeFile(`${root}/guest/ab29c742.mjs`, brotliDecompressSync(earlier));
  await writeFile(`${root}/guest/node.sha256`, packNode(`${root}/guest`, process.execPath));
}

/** Ends at the first failure, because each rule needs the ones before it. */
async function runNetwork(): Promise<void> {
  try {
    const site = await openSite();
    for (const [rule, check] of Object.entries(networkRules)) {
      const startMs = performance.now();
      const failure = await check(site).then(
        () => "",
        async (cause: Error) => {
          const log = site.vm.sh("journalctl -o cat -n 40 -u rimrock-agent").catch(String);
          return `${cause.stack}\n${await log}\n${site.bed.logs()}`;
        },
      );
      report({ rule, failure, ms: Math.round(performance.now() - startMs) });
      if (failure !== "") break;
    }
    await site.bed.close();
  } finally {
    await endEverything();
  }
}
