/** The agent process: reads its command line and wires its parts together. */

import { join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { version } from "../package.json";
import { versionFacts } from "../worker/protocol/build-facts.ts";
import { unreachable } from "../worker/std/assert.ts";
import type { Result } from "../worker/std/result.ts";
import { answerLinkedCall } from "./api/call-request.ts";
import { Counters } from "./api/counters.ts";
import type { AgentAnswer } from "./api/exchange.ts";
import { LogStreams } from "./api/log-streams.ts";
import { Verbosity } from "./api/verbosity.ts";
import type { AgentView } from "./api/view.ts";
import { VolumeTransfers } from "./api/volume-transfers.ts";
import { buildFacts } from "./build.ts";
import type { Isolator } from "./containerizer/isolators.ts";
import { untilNetworksReleased } from "./containerizer/network/networked-containerizer.ts";
import { volumeState } from "./core/operations.ts";
import { type AgentState, newState } from "./core/state.ts";
import { AgentDevices } from "./devices.ts";
import { AgentDns } from "./dns/dns.ts";
import { EndpointCopy } from "./endpoints/copy.ts";
import { storeCopy } from "./endpoints/stored-copy.ts";
import { Gateway } from "./gateway/gateway.ts";
import { openRouter } from "./gateway/router.ts";
import { AgentRunner } from "./host/agent-runner.ts";
import { whyResticIsTooOld } from "./host/backups/restic-program.ts";
import { ContainerInputs } from "./host/containers/container-input.ts";
import { ExecutorStreams } from "./host/executors/executor-streams.ts";
import type { LeaveReason } from "./host/host.ts";
import { ClockWatch } from "./host/link/clock-watch.ts";
import { createDialer, socketRuntime } from "./host/link/dialer.ts";
import { pollTransport } from "./host/link/poll.ts";
import { createPoster } from "./host/link/poster.ts";
import { SocketTransport } from "./host/link/socket-transport.ts";
import type { TokenPoster } from "./host/link/token-poster.ts";
import { type PassTransfer, transfersThrough } from "./host/link/transfers.ts";
import { stderrLog } from "./host/log.ts";
import { LogFile } from "./host/log-file.ts";
import { reportToGuard } from "./host/on-trial.ts";
import type { OutputUploader } from "./host/output/uploader.ts";
import type { Transport } from "./host/ports.ts";
import { exit, handleSignals, shutDownRunning } from "./host/shutdown.ts";
import { SteadyClock } from "./host/steady-clock.ts";
import { Checkpoint, describeCheckpointError } from "./host/stored/checkpoint.ts";
import { History } from "./host/stored/history.ts";
import { claimWorkDirectory, thisMachine } from "./host/stored/machine-identity.ts";
import { settledAddress } from "./host/stored/previous-address.ts";
import { reconfigure } from "./host/stored/reconfiguration.ts";
import { keepStartReserve } from "./host/stored/reserve-space.ts";
import {
  describeWorkDirectoryError,
  takeWorkDirectory,
  untilWritable,
} from "./host/stored/work-directory.ts";
import { HEADERS_VARIABLE } from "./http-client/headers.ts";
import { Outward } from "./http-client/outward.ts";
import { waitForFarHosts } from "./http-client/proxy.ts";
import { shareCertificates } from "./ingress/sharing.ts";
import { runChecks } from "./machine-check/run-checks.ts";
import { outwardAddress } from "./machine-resources/machine.ts";
import { type Config, readCommandLine } from "./options/config.ts";
import { helpText, variableOf } from "./options/table.ts";
import { readTextFile } from "./options/text-files.ts";
import { DIAL_ARGUMENT, serveDials } from "./port-forward/dialer.ts";
import { PortForwards } from "./port-forward/forward.ts";
import { PrivateNetwork } from "./private-network/private-network.ts";
import { startRepairs } from "./repair.ts";
import {
  agentFacts,
  configuredInfo,
  describeAgent,
  type Found,
  launchParts,
  limitsOf,
  MESOS_VERSION,
  makeContainerizer,
  makePeer,
  makePoster,
  makeUpkeep,
  makeUploader,
  openApi,
  type Setup,
  startPublisher,
  withFoundDocker,
  workingIsolators,
} from "./setup.ts";
import { closeInheritedDescriptors } from "./system/inherited-descriptors.ts";
import { CHECK_ARGUMENT, makeOneCheck } from "./task-checks/network.ts";
import { upgradeContext } from "./upgrade/context.ts";
import { resumeUpgrade, type UpgradeContext } from "./upgrade/trial.ts";
import { Upgrader } from "./upgrade/upgrader.ts";

// An agent shares its machine with tasks. By default V8 grows the young generation to 48 MB as soon
// as a client polls the API. The initial size is enough, at the cost of more frequent collections.
setFlagsFromString("--semi-space-growth-factor=1");
waitForFarHosts();

await main();

async function main(): Promise<void> {
  // The agent runs itself with this argument to perform one check from a task's network.
  if (process.argv[2] === CHECK_ARGUMENT) return await makeOneCheck();
  if (process.argv[2] === DIAL_ARGUMENT) return serveDials();
  const read = readCommandLine({
    args: process.argv.slice(2),
    env: process.env,
    readFile: readTextFile,
  });
  const env = { ...process.env };
  // No program that the agent starts may inherit these.
  for (const name of [HEADERS_VARIABLE, variableOf("join")]) delete process.env[name];
  const onlyPrints = read.ok && ["HELP", "VERSION"].includes(read.value.type);
  if (process.platform !== "linux" && !onlyPrints)
    return refuse(["the agent needs Linux; run it on a Linux server or in a virtual machine"]);
  if (!read.ok) return refuse(read.error);
  switch (read.value.type) {
    case "HELP":
      process.stdout.write(helpText());
      return;
    case "VERSION":
      process.stdout.write(`rimrock-agent ${version} (speaks Mesos ${MESOS_VERSION})\n`);
      return;
    case "CHECK":
      // Keep-alive connections must not delay the exit.
      return process.exit(await runChecks(read.value));
    case "SHUT_DOWN":
      return orRefuse(await shutDownRunning(read.value.workDirectory, print));
    case "RUN": {
      const { config } = read.value;
      const upgrade = upgradeContext(config, env);
      const exitCode = await resumeUpgrade(upgrade);
      if (exitCode !== undefined) return process.exit(exitCode);
      return await run(await prepare(config), upgrade);
    }
    default:
      unreachable(read.value);
  }
}

async function prepare(given: Config): Promise<Setup> {
  let logFile: LogFile | undefined;
  const log = stderrLog({ json: given.jsonLog, copy: (line) => logFile?.append(line) });
  let config = await withFoundDocker(given, log);
  closeInheritedDescriptors();
  await untilWritable(config.workDirectory, log);
  const work = orRefuse(await takeWorkDirectory(config.workDirectory), describeWorkDirectoryError);
  logFile = new LogFile(work.path);
  const devices = new AgentDevices(config, work, log);
  orRefuse(await devices.find());
  if (config.isIpDetected)
    config = { ...config, ip: await settledAddress(work.metaDirectory, outwardAddress, log) };
  const outward = new Outward({ certificates: config.certificates, keepAlive: true });
  const endpoints = new EndpointCopy(log, { waitsForNeed: !config.dns && !config.router });
  const peer = makePeer({ config, work, endpoints, log });
  storeCopy(endpoints, join(work.metaDirectory, "endpoints.json"), log);
  const gateway = new Gateway({ ...config, endpoints, log });
  const router = orRefuse(await openRouter(gateway, config.router, work.metaDirectory, log));
  const dns = new AgentDns({ ...config, gateway, log });
  process.on("exit", () => dns.leave());
  const projects = new PrivateNetwork({ agentIp: config.ip, peer, endpoints, gateway, log });
  const counters = new Counters();
  const network = { endpoints, gateway, dns, projects, peer, router };
  return {
    config,
    work,
    devices,
    outward,
    clockWatch: new ClockWatch(),
    counters,
    log,
    ...network,
  };
}

async function run(setup: Setup, upgrade: UpgradeContext): Promise<void> {
  const { config, work, counters, log } = setup;
  const { metaDirectory } = work;
  const containerizer = orRefuse(await makeContainerizer(setup));
  const { checkpoint, rows } = orRefuse(Checkpoint.open(metaDirectory), describeCheckpointError);
  const { listener, access, tokens, endpoint } = orRefuse(await openApi(setup));
  const { port } = listener;
  const [clock, isolators] = [new SteadyClock(metaDirectory), workingIsolators(setup)];
  const state = newState(agentFacts(setup, { port, isolators, containerizer }, clock), rows);
  checkIdentity(setup, state);
  const id = rows.agent[0]?.id ?? "(new)";
  log(`agent ${id} starting in ${work.path}, ${describeAgent(config, port)}`);
  const history = new History(join(metaDirectory, "history"));
  const parts = { ...setup, ...launchParts(setup, { state, containerizer, port }), history };
  const link = await connect(setup, state, isolators);
  const tailBytes = (): number | undefined => runner.host.session.outputTailBytes;
  const logsSettled = (): Promise<void> => upkeep.logsSettled();
  const uploader = makeUploader(setup, { state, ...link, tailBytes, logsSettled });
  const upkeep = makeUpkeep(setup, parts, clock, uploader);
  const view: AgentView = {
    ...parts,
    inputs: new ContainerInputs(parts.containers, parts.inputs),
    forwards: new PortForwards(),
    logStreams: new LogStreams(state, upkeep.logs),
    isolators,
    version: versionFacts(MESOS_VERSION, buildFacts),
    collector: upkeep.collector,
    verbosity: new Verbosity(),
    spareCpus: () => runner.spare?.offered ?? 0,
    startedMs: Date.now(),
  };
  const [transfers, streams] = [makeTransfers(setup, state), new ExecutorStreams()];
  const runner = new AgentRunner({
    ...parts,
    clock,
    checkpoint,
    ...link,
    usageFile: join(metaDirectory, "usage.json"),
    executorStreams: streams,
    executorApi: { endpoint, tokens },
    answerCall: async (request): Promise<AgentAnswer> => {
      const { upgrade: asked, volume } = request.call;
      if (volume) return await transfers.answer(volume, request);
      return asked ? upgrader.answer(asked) : await answerLinkedCall(view, request, log);
    },
    uploader,
    observe: (changes) => {
      counters.count(changes);
      parts.containers.observe(changes);
      upkeep.follow(changes);
    },
    exit: (reason) => void leave(setup, uploader, reason),
  });
  const upgrader = serveUpgrades(setup, upgrade, state, runner.host);
  handleSignals(runner.host, { ...config, runtimeDirectory: setup.work.runtimeDirectory }, log);
  const submit = runner.host.submit.bind(runner.host);
  const executors = { ...config.executors, ...link, state, tokens, streams, submit };
  listener.serve(view, { access, log, executors });
  await runner.start().catch((cause) => failRecovery(cause, log));
  keepStartReserve(metaDirectory);
  const repairs = startRepairs({ ...parts, ...link, submit }, startPublisher(setup, state));
  shareCertificates({ ...parts, submit });
  watchMachine(setup, { isolators, containerizer }, submit);
  upkeep.start(repairs.reportObstacle);
  counters.recoverySeconds = (Date.now() - view.startedMs) / 1_000;
}

function watchMachine(setup: Setup, found: Found, submit: AgentRunner["host"]["submit"]): void {
  setup.devices.watch((agentInfo) => submit({ type: "INFO_CHANGED", agentInfo }));
  found.containerizer.imageSupport?.watch(() =>
    submit({ type: "LIMITS_CHANGED", limits: limitsOf(setup, found) }),
  );
  void whyResticIsTooOld().then((why) => why && setup.log(why));
}

function checkIdentity({ config, work }: Setup, { facts }: AgentState): void {
  orRefuse(claimWorkDirectory(work.metaDirectory, thisMachine(facts.ip)));
  // No policy forbids moving a router, and a failed device must not prevent the recovery of tasks.
  const configured = configuredInfo(config, facts.agentInfo.port ?? 0);
  orRefuse(reconfigure(work.metaDirectory, configured, config.reconfigurationPolicy));
}

async function leave(setup: Setup, uploader: OutputUploader, reason: LeaveReason): Promise<void> {
  const endsTasks = ["ASKED", "PARENT_ENDED", "MASTER_SHUTDOWN"].includes(reason.type);
  await Promise.all([setup.gateway.leave({ endsTasks }), uploader.leave(reason, () => {})]);
  if (endsTasks) await untilNetworksReleased(setup.work.runtimeDirectory);
  // The next agent may be of a release that would never remove them. The gateway serves meanwhile.
  await setup.projects.redirect(new Set());
  if (endsTasks) await setup.peer.leave();
  exit(reason, setup.log);
}

function makeTransfers({ config, counters, log }: Setup, state: AgentState): VolumeTransfers {
  return new VolumeTransfers({
    workDirectory: config.workDirectory,
    log,
    stateOf: (volume) =>
      counters.recoverySeconds === undefined ? "RECOVERING" : volumeState(state, volume),
  });
}

/** Without knowing what still runs, the agent may neither report tasks lost nor start others. */
function failRecovery(cause: unknown, log: Setup["log"]): never {
  log(`the agent cannot start: ${cause instanceof Error ? cause.message : String(cause)}`);
  return process.exit(1);
}

function serveUpgrades(
  { config, outward, log }: Setup,
  upgrade: UpgradeContext,
  state: AgentState,
  host: AgentRunner["host"],
): Upgrader {
  const restart = (): boolean => {
    if (state.exitWhenEmpty !== undefined) return false;
    host.leave({ type: "UPGRADE" });
    return true;
  };
  const poster = createPoster(config.master, outward, config.headers);
  const upgrader = new Upgrader({ ...upgrade, poster, restart, log });
  reportToGuard({
    isRegistered: () => upgrader.wasReached && state.link.state !== "UNREGISTERED",
    leave: () => host.leave({ type: "SIGNAL" }),
  });
  return upgrader;
}

/** The link, downloads and the DNS server share the machine's token. */
async function connect(
  setup: Setup,
  state: AgentState,
  isolators: readonly Isolator[],
): Promise<{ transport: Transport; poster: TokenPoster; passTransfer: PassTransfer }> {
  const { config, endpoints, outward, clockWatch, log } = setup;
  const poster = orRefuse(makePoster(setup, state));
  setup.peer.poster = poster;
  setup.peer.agentId = () => state.agent.get("agent")?.id;
  const mounts = {
    mesos: config.containerizers.includes("mesos") && isolators.includes("filesystem/linux"),
    docker: config.containerizers.includes("docker") && process.geteuid?.() === 0,
  };
  orRefuse(await setup.dns.listen({ endpoints, poster, log }, mounts));
  const transport = new SocketTransport({
    mode: config.link,
    http: pollTransport(config.master, poster),
    dialer: createDialer({ ...config, outward, clockWatch }, poster),
    runtime: socketRuntime(log),
  });
  return { transport, poster, passTransfer: transfersThrough({ ...config, outward }, poster) };
}

function orRefuse<T, E>(result: Result<T, E>, describe: (error: E) => string = String): T {
  return result.ok ? result.value : refuse([describe(result.error)]);
}

function refuse(errors: readonly string[]): never {
  for (const error of errors) print(error);
  return process.exit(1);
}

function print(line: string): void {
  process.stderr.write(`rimrock-agent: ${line}\n`);
}
