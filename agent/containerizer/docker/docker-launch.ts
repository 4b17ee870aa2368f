/**
 * Launches and recovers one Docker container. Each step of a launch is recorded first, so that
 * after a crash the next agent process knows how far it got.
 */

import { closeSync, lstatSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { imageName } from "../../../worker/protocol/docker/image-name.ts";
import { unkeptWarning } from "../../../worker/protocol/files/project-files.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { BLOCK_BYTES, BlockReader, isZero, padded, parseHeader } from "../../system/tar-blocks.ts";
import type { Account } from "../../system/types.ts";
import { deferred } from "../../system/waiting.ts";
import { findBeneath, namesOf } from "../cgroups/space/beneath.ts";
import {
  type ContainerId,
  type ContainerRecord,
  type ContainerSpec,
  type ContainerTermination,
  describeLaunchError,
  type LaunchError,
  type Launched,
  type Limitation,
  type RecoveredContainer,
} from "../containerizer.ts";
import { NVIDIA_KIND } from "../devices/spec.ts";
import { handOver } from "../hand-over.ts";
import { type AccountFiles, FILE_BYTES_MAX, imageAccount } from "../images/accounts.ts";
import type { Resolvers } from "../resolvers.ts";
import { EMPTY_COMMAND, invalidText } from "../supervisor/command-line.ts";
import { lost } from "../supervisor/ends.ts";
import { openOutput } from "../supervisor/output.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import { accountToBecome } from "../supervisor/users.ts";
import { createBody } from "./create-body.ts";
import { type EngineCalls, isStatus, lacksImage } from "./engine-calls.ts";
import type { DockerError } from "./errors.ts";
import type { Execs } from "./execs.ts";
import { guardMounts, type HostGuard } from "./host-mounts.ts";
import type { Images } from "./images.ts";
import { type Inspected, terminationOf } from "./inspected.ts";
import type { LogPump } from "./log-pump.ts";
import type { PulledImages } from "./pulled-images.ts";
import type { DockerRecords } from "./records.ts";
import { withResolver } from "./resolver.ts";
import type { DockerSpec } from "./spec.ts";

export interface LaunchTools {
  readonly calls: EngineCalls;
  readonly images: Images;
  readonly pulledImages: PulledImages;
  readonly records: DockerRecords;
  /** The operator's registry credentials. */
  readonly config: string | undefined;
  readonly allowPrivileged: boolean;
  readonly guard: HostGuard;
  readonly resolvers?: Resolvers;
  readonly socketPath: string;
}

/** Makes every check that needs no request to Docker. */
export function launchRefusal(
  spec: ContainerSpec,
  docker: DockerSpec,
  { allowPrivileged }: LaunchTools,
): LaunchError | undefined {
  const name = imageName(docker.image);
  if (!name.ok) return name.error;
  const [what] = docker.privileges;
  if (what !== undefined && !allowPrivileged) return { code: "PRIVILEGE_FORBIDDEN", what };
  const hasStreams = spec.streams !== undefined || spec.terminal !== undefined;
  const why = hasStreams
    ? "a Docker container cannot be launched with attached streams or a terminal"
    : invalid(spec);
  if (why !== undefined) return { code: "COMMAND_INVALID", why };
  const account = accountToBecome(spec.user);
  if (!account.ok) return account.error;
  const output = openOutput(spec.sandboxDirectory, account.value);
  if (!output.ok) return output.error;
  for (const file of Object.values(output.value)) closeSync(file);
  return undefined;
}

/** An empty command selects the image's default, but a shell needs a command. */
function invalid(spec: ContainerSpec): string | undefined {
  return spec.command.shell && spec.command.value === "" ? EMPTY_COMMAND : invalidText(spec);
}

export async function makeAndStart(
  container: DockerContainer,
  { spec, docker, owner }: { spec: ContainerSpec; docker: DockerSpec; owner: string },
  tools: LaunchTools,
): Promise<Result<Inspected, LaunchError>> {
  const { calls, records } = tools;
  const { containerId, sandboxDirectory } = spec;
  const covers = guardMounts(spec, docker, tools.guard);
  if (!covers.ok) return covers;
  const { cdiNames = [] } = spec.devices ?? {};
  const hasCdi = cdiNames.length > 0 ? await calls.hasCdi() : ok(false);
  if (!hasCdi.ok) return hasCdi;
  // Without CDI, Docker's own NVIDIA support provides the GPUs.
  const other = cdiNames.find((name) => !name.startsWith(`${NVIDIA_KIND}=`));
  if (other !== undefined && !hasCdi.value) {
    const why =
      "its Docker daemon has no CDI support; enable the feature `cdi` in Docker 25 or later, or use `container: {type: MESOS}`";
    return err({ code: "NOT_SUPPORTED", what: other, why });
  }
  const resolving = await withResolver(spec, docker, tools);
  if (!resolving.ok) return resolving;
  const body = createBody(resolving.value, docker, {
    owner,
    hasCdi: hasCdi.value,
    covers: covers.value,
  });
  const created = await create(container, body, { spec, docker }, tools);
  if (!created.ok) return created;
  const dockerId = created.value;
  container.dockerId = dockerId;
  if (container.cancel.signal.aborted) return err({ code: "LAUNCH_CANCELLED" });
  const given = await giveToUser({ spec, docker }, dockerId, tools);
  if (!given.ok) return given;
  const stage = { state: "STARTING", dockerId } as const;
  const written = records.write(containerId, { stage, sandboxDirectory });
  if (!written.ok) return written;
  // Everything past these offsets in the sandbox's files is the container's output.
  const sizes = { stdout: sizeOf(spec, "stdout"), stderr: sizeOf(spec, "stderr") };
  const beginning = { time: "", stream: "stdout", nth: 0, sizes } as const;
  const positioned = records.writePosition(containerId, beginning);
  if (!positioned.ok) return positioned;
  const started = await calls.start(dockerId);
  if (!started.ok) return started;
  const found = await calls.inspect(dockerId);
  if (!found.ok) return found;
  if (found.value === undefined) {
    const message = "the container was removed outside of Rimrock right after it was created";
    return err({ code: "DOCKER_REFUSED", operation: "start the container", status: 404, message });
  }
  // A failed write is harmless: recovery then finds STARTING and asks Docker.
  records.write(containerId, { stage: { state: "STARTED", dockerId }, sandboxDirectory });
  return ok(found.value);
}

const FOLDER = { kind: "FOLDER", account: undefined, mode: 0o755 } as const;

/** Hands over the sandbox and volumes if the image does not run as root. */
async function giveToUser(
  { spec, docker }: { readonly spec: ContainerSpec; readonly docker: DockerSpec },
  dockerId: string,
  { calls }: LaunchTools,
): Promise<Result<void, LaunchError>> {
  const made = await calls.inspect(dockerId);
  if (!made.ok) return made;
  const account = await containerAccount(calls, dockerId, made.value?.user ?? "");
  if (account === undefined) return ok(undefined);
  try {
    for (const { source } of docker.volumes) {
      const names = source.type === "SANDBOX" ? namesOf(source.path) : undefined;
      // Docker would create it owned by root. Docker also reports any problem with the path.
      if (names !== undefined) findBeneath(spec.sandboxDirectory, names, FOLDER);
    }
    await handOver(spec, account);
    return ok(undefined);
  } catch (cause) {
    return err({ code: "SANDBOX_UNUSABLE", path: spec.sandboxDirectory, errno: errnoOf(cause) });
  }
}

function sizeOf({ sandboxDirectory }: ContainerSpec, name: "stdout" | "stderr"): number {
  return lstatSync(join(sandboxDirectory, name), { throwIfNoEntry: false })?.size ?? 0;
}

export function launchedAs(found: Inspected): Launched {
  const { pid, ipAddresses, document } = found;
  const warning = unkeptWarning(found.unkeptPaths.toSorted());
  return { pid: pid ?? 0, ipAddresses, data: Buffer.from(document), ...(warning && { warning }) };
}

/** Tries to create before pulling, because the image is usually present. */
async function create(
  container: DockerContainer,
  body: ReturnType<typeof createBody>,
  { spec, docker }: { readonly spec: ContainerSpec; readonly docker: DockerSpec },
  { calls, images, pulledImages, config }: LaunchTools,
): Promise<Result<string, DockerError>> {
  const { image, forcePull, overrides } = docker;
  const { platform } = overrides;
  if (!forcePull) {
    const created = await calls.create(spec.containerId, body, platform);
    if (!lacksImage(created)) return created;
  }
  const credentials = { config, own: docker.credentials, sandboxDirectory: spec.sandboxDirectory };
  const { signal } = container.cancel;
  return await pulledImages.pulling(
    image,
    () => images.pull({ image, platform, credentials, signal }),
    () => calls.create(spec.containerId, body, platform),
  );
}

const FILES = ["/etc/passwd", "/etc/group"] as const;
const LINKS_MAX = 8;

/**
 * Resolves a created container's `user` against its own passwd and group files. Undefined for root,
 * or for a user that the Engine will not find either.
 */
async function containerAccount(
  calls: EngineCalls,
  dockerId: string,
  user: string,
): Promise<Account | undefined> {
  if (/^(?:|0|root)(?::|$)/.test(user)) return undefined;
  const texts = new Map<string, string>();
  // A numeric uid:gid needs no lookup.
  for (const path of /^\d+:\d+$/.test(user) ? [] : FILES) {
    texts.set(path, (await readFile(calls, dockerId, path)) ?? "");
  }
  const files: AccountFiles = { read: (path) => texts.get(path) };
  const account = imageAccount(files, user);
  return account.ok && account.value.userId !== 0 ? account.value : undefined;
}

/** Undefined if the file is missing or unreadable. */
async function readFile(
  calls: EngineCalls,
  dockerId: string,
  path: string,
): Promise<string | undefined> {
  let at = path;
  for (let links = 0; links <= LINKS_MAX; links++) {
    const archive = await calls.archive(dockerId, at);
    if (!archive.ok) return undefined;
    const found = await firstMember(archive.value);
    if (found === undefined || "content" in found) return found?.content;
    at = new URL(found.link, `file://${at}`).pathname;
  }
  return undefined;
}

async function firstMember(
  archive: IncomingMessage,
): Promise<{ readonly content: string } | { readonly link: string } | undefined> {
  const reader = new BlockReader(archive);
  try {
    for (;;) {
      const block = await reader.take(BLOCK_BYTES);
      const header = block === undefined || isZero(block) ? undefined : parseHeader(block);
      if (header === undefined) return undefined;
      if (header.type === "2") return { link: header.link };
      if (header.size > FILE_BYTES_MAX) return undefined;
      const content = await reader.take(padded(header.size));
      if (content === undefined) return undefined;
      // Extended headers may precede the file.
      if (header.type === "0") return { content: content.toString("utf8", 0, header.size) };
    }
  } catch {
    return undefined;
  } finally {
    await reader.close();
  }
}

// Recovery: the record says whether Docker was asked to start a container; Docker knows the rest.

/** A start request from the previous agent process may still be in flight. */
const START_TRIES = 10;
const START_PAUSE_MS = 50;

interface RecoveryTools extends LaunchTools {
  readonly execs: Execs;
  /** Takes over a container that is running or has run. */
  readonly adopt: (id: ContainerId, sandbox: string, found: Inspected) => DockerContainer;
}

/** Rejects if Docker does not answer, because the container's state is then unknown. */
export async function recoverContainer(
  { containerId }: ContainerRecord,
  { calls, records, execs, adopt }: RecoveryTools,
): Promise<RecoveredContainer> {
  const ended = (termination: ContainerTermination) =>
    ({ containerId, state: "ENDED", termination }) as const;
  const record = records.read(containerId);
  if (record === undefined) {
    const message = `The agent has no record of the container in ${records.directory}`;
    return ended({ kind: "LOST", message, isUntraced: true });
  }
  const { stage, sandboxDirectory } = record;
  if (stage.state === "ENDED") return ended(stage.termination);
  if (stage.state === "CREATING") {
    const message = "The agent exited before it started the container";
    return ended({ kind: "NOT_STARTED", message });
  }
  if (stage.state === "INSIDE") {
    await execs.endStray(containerId);
    return ended(
      lost("The command was stopped because the agent, which relayed its input and output, exited"),
    );
  }
  const found = await settled(calls, stage.dockerId);
  if (found === undefined) {
    return ended(lost("The container was removed from Docker while the agent was not running"));
  }
  if (found.status === "CREATED") return ended(terminationOf(found, { destroyed: false }));
  const container = adopt(containerId, sandboxDirectory, found);
  if (found.status === "RUNNING") return { containerId, state: "RUNNING", ...launchedAs(found) };
  return ended(await container.ended);
}

/**
 * Inspects a container once no start is pending. If it does not start in time it is removed, which
 * Docker refuses if it has started after all.
 */
async function settled(calls: EngineCalls, dockerId: string): Promise<Inspected | undefined> {
  for (let tries = 0; ; tries++) {
    const found = await calls.inspect(dockerId);
    if (!found.ok) throw new Error(describeLaunchError(found.error));
    if (found.value?.status !== "CREATED" || found.value.error !== "") return found.value;
    if (tries >= START_TRIES) {
      const removed = await calls.remove(dockerId, { force: false });
      if (removed.ok) return found.value;
      if (!isStatus(removed, 409)) throw new Error(describeLaunchError(removed.error));
    }
    await sleep(START_PAUSE_MS);
  }
}

// The in-memory state of a Docker container. In ENDING, its remaining output is being copied.

export class DockerContainer {
  readonly containerId: ContainerId;
  readonly sandboxDirectory: string;
  state: "LAUNCHING" | "RUNNING" | "ENDING" | "ENDED" = "LAUNCHING";
  /** Empty until Docker has created it. */
  dockerId = "";
  pump: LogPump | undefined;
  /** Its first process, if the agent can see that. */
  init: ProcessIdentity | undefined;
  /** The agent is killing it. */
  isDestroyed = false;
  /** Set if it is being killed for exceeding a limit. */
  limitation: Limitation | undefined;
  /** An event told of an OOM kill. Older Engines report it in no other way while it runs. */
  isOutOfMemory = false;
  /** An event came during the launch, so what the launch found may be out of date. */
  hasEarlyEvent = false;
  /** To send when the daemon is back. */
  pendingSignal: string | undefined;
  stopSignal = "SIGTERM";
  /** Cancels a launch in progress. */
  readonly cancel = new AbortController();
  readonly #end = deferred<ContainerTermination>();
  readonly ended = this.#end.promise;
  /** Resolved when the launch is over, whether or not it succeeded. */
  readonly launch = deferred();

  constructor(containerId: ContainerId, sandboxDirectory: string) {
    this.containerId = containerId;
    this.sandboxDirectory = sandboxDirectory;
  }

  end(termination: ContainerTermination): void {
    this.state = "ENDED";
    this.#end.resolve(termination);
  }
}
