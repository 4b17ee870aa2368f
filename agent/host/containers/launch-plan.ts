/** Turns a client's request into a container spec, with the files and pipes that it needs. */
import {
  closeSync,
  constants,
  fchownSync,
  mkdirSync,
  openSync,
  readlinkSync,
  realpathSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import {
  type ContainerId,
  type ContainerSpec,
  describeLaunchError,
} from "../../containerizer/containerizer.ts";
import { findUser, isUnprivileged, ownerOf } from "../../containerizer/supervisor/users.ts";
import { amountOf } from "../../core/amount.ts";
import { DEFAULT_PATH } from "../../core/container-spec.ts";
import { imageParts } from "../../core/mesos-image.ts";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import { captureProgram } from "../../system/programs.ts";
import type { Account } from "../../system/types.ts";
import { checkUris } from "../fetcher/fetcher.ts";
import type { FetchPlaces } from "../fetcher/plan.ts";
import type { ContainerCallError, SessionPipes } from "./client-container.ts";
import { openPipes, type TerminalInputs } from "./input.ts";
import { PipedOutput } from "./output.ts";
import { type ContainerRequest, nestingObstacle } from "./request.ts";
import { limitsOf, type ParentContext } from "./task-containers.ts";

export interface LaunchPlan {
  readonly spec: ContainerSpec;
  /** Set for a session. */
  readonly pipes: SessionPipes | undefined;
  /** Set if there are URIs to fetch: their owner, and a descriptor for progress lines. */
  readonly fetch: { readonly account: Account | undefined; readonly stderr: number } | undefined;
  /** Closes our copies of the command's descriptors after the launch, successful or not. */
  closeStreams(): void;
  /** Cleans up after a failed launch, so that the name can be reused. */
  rollBack(): Promise<void>;
}

export interface LaunchFacts {
  readonly id: ContainerId;
  /** The last value of its chain. */
  readonly value: string;
  readonly request: ContainerRequest;
  readonly around: ParentContext;
}

type Plan = Result<LaunchPlan, ContainerCallError>;

/** A session shares everything with its parent, and its streams go to its client. */
export async function planSession(facts: LaunchFacts): Promise<Plan> {
  const { request, around } = facts;
  const refused = obstacle(facts);
  if (refused !== undefined) return clientFails(refused);
  if (request.uris.length > 0) {
    return clientFails("an exec session cannot download files; remove 'command.uris'");
  }
  if (request.imaged !== undefined) {
    return clientFails(
      "an exec session uses its parent container's file system; remove 'container.mesos.image'",
    );
  }
  const pipes = await openPipes();
  if (!pipes.ok) return agentFails(pipes.error);
  const { streams, stdin, stdout, stderr, closeStreams } = pipes.value;
  // `writeAll` reports a broken input.
  stdin.on("error", () => {});
  const close = (): void => {
    for (const end of [stdin, stdout, stderr]) end.destroy();
  };
  return ok({
    spec: {
      ...commonSpec(facts),
      environment: { ...around.environment, ...request.environment },
      sandboxDirectory: around.sandboxDirectory,
      streams,
    },
    pipes: { stdin, output: new PipedOutput({ stdout, stderr }), close },
    fetch: undefined,
    closeStreams,
    rollBack: async () => close(),
  });
}

/** Any other container has a sandbox of its own, and writes there. */
export async function planNested(
  facts: LaunchFacts,
  inputs: TerminalInputs,
  fetchPlaces: FetchPlaces | undefined,
): Promise<Plan> {
  const { id, value, request, around } = facts;
  const refused = obstacle(facts);
  if (refused !== undefined) return clientFails(refused);
  // An image's user is known only after the pull, but fetching needs the client's user now.
  const isKnownLater = request.imaged !== undefined && request.uris.length === 0;
  const user = request.user ?? around.user;
  await findUser(user);
  const account = isKnownLater ? ok(undefined) : ownerOf(user, around.users);
  if (!account.ok) return clientFails(describeLaunchError(account.error));
  // The agent fetches on the host, into a directory that a running parent could swap.
  const isSafe = around.inside === undefined && isUnprivileged(account.value);
  if (around.confinement !== undefined && request.uris.length > 0 && !isSafe) {
    return clientFails(
      "strict isolation does not allow 'command.uris' here; download them in the command",
    );
  }
  const malformed = checkUris(request.uris, fetchPlaces);
  if (malformed !== undefined) return clientFails(malformed);
  const sandbox = makeNestedSandbox(around.sandboxDirectory, value, account.value);
  if (!sandbox.ok) return agentFails(sandbox.error);
  const { path, stdout, stderr } = sandbox.value;
  const input = request.terminal ? await inputs.make(id) : ok(openSync("/dev/null", "r"));
  const close = (...descriptors: readonly number[]): void => {
    for (const descriptor of descriptors) closeSync(descriptor);
  };
  if (!input.ok) {
    close(stdout, stderr);
    await removeNestedSandbox(path);
    return agentFails(input.error);
  }
  const places = { MESOS_SANDBOX: path, MESOS_DIRECTORY: path };
  const environment = { PATH: DEFAULT_PATH, ...places, ...request.environment };
  return ok({
    spec: {
      ...commonSpec(facts),
      environment,
      ...(request.imaged && imageParts(request.imaged, environment)),
      sandboxDirectory: path,
      streams: { stdin: input.value, stdout, stderr },
    },
    pipes: undefined,
    fetch: request.uris.length === 0 ? undefined : { account: account.value, stderr },
    closeStreams: () => close(input.value, stdout, stderr),
    rollBack: async () => {
      inputs.remove(id);
      await removeNestedSandbox(path);
    },
  });
}

/** Why the request cannot be met inside this parent, if so. */
function obstacle({ request, around }: LaunchFacts): string | undefined {
  if (around.inside !== undefined) return nestingObstacle(request);
  if (around.group === undefined || request.ownsLimits) return undefined;
  if (request.resources.length === 0 && request.limits === undefined) return undefined;
  return (
    "a nested container shares its parent's resources; remove 'resources' and 'limits', " +
    "or set 'container.linux_info.share_cgroups' to false"
  );
}

function commonSpec({ id, request, around }: LaunchFacts) {
  const user = request.user ?? around.user;
  const { inside, group, network, confinement, agentFolders = [] } = around;
  const { resources, limits, parts } = request;
  const volumes = [...(around.volumes ?? []), ...(parts.volumes ?? [])];
  const gpus = Math.ceil(amountOf(resources, "gpus"));
  return {
    containerId: id,
    command: request.command,
    limits: request.ownsLimits ? limitsOf({ resources, limits }) : around.limits,
    ...(network !== undefined && { network, hostname: network.id }),
    ...parts,
    ...(volumes.length > 0 && { volumes }),
    ...(agentFolders.length > 0 && { agentFolders }),
    ...(gpus > 0 && { gpus }),
    ...(inside !== undefined && { inside }),
    ...(group !== undefined && { group }),
    ...(confinement !== undefined && { confinement }),
    ...(around.isSpare && { isSpare: true as const }),
    ...(user !== undefined && { user }),
    ...(request.terminal !== undefined && { terminal: request.terminal }),
  };
}

function agentFails(why: string): Result<never, ContainerCallError> {
  return err({ code: "LAUNCH_FAILED", why, fault: "AGENT" });
}

function clientFails(why: string): Result<never, ContainerCallError> {
  return err({ code: "LAUNCH_FAILED", why, fault: "CLIENT" });
}

// Sandboxes are `containers/<value>` in the parent's sandbox, or in the work directory.
//
// A task may own the parent's sandbox and swap any directory for a symlink at any time. So the
// agent creates, opens and chowns everything through the parent directory's descriptor.

const { O_APPEND, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY, O_WRONLY } = constants;

export interface NestedSandbox {
  /** Free of symlinks when it was created. */
  readonly path: string;
  /** Open for appending; the caller closes them. */
  readonly stdout: number;
  readonly stderr: number;
}

/** `parent`: an existing folder. The error is a sentence. */
export function makeNestedSandbox(
  parent: string,
  value: string,
  account: Account | undefined,
): Result<NestedSandbox, string> {
  const held: number[] = [];
  const hold = (descriptor: number): number => {
    held.push(descriptor);
    return descriptor;
  };
  let path = parent;
  try {
    path = realpathSync(parent);
    const outer = hold(openSync(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW));
    const folder = hold(folderIn(outer, "containers", { mayExist: true }));
    const own = hold(folderIn(folder, value, { mayExist: false }));
    path = join(path, "containers", value);
    if (account !== undefined) fchownSync(own, account.userId, account.groupId);
    const [stdout, stderr] = [fileIn(own, "stdout", account), fileIn(own, "stderr", account)];
    return ok({ path, stdout, stderr });
  } catch (cause) {
    return err(`cannot create the sandbox of '${value}' in ${path}: ${errnoOf(cause)}`);
  } finally {
    for (const descriptor of held) closeSync(descriptor);
  }
}

function folderIn(outer: number, name: string, { mayExist }: { mayExist: boolean }): number {
  const path = `/proc/self/fd/${outer}/${name}`;
  try {
    mkdirSync(path, { mode: 0o755 });
  } catch (cause) {
    if (!mayExist || errnoOf(cause) !== "EEXIST") throw cause;
  }
  return openSync(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
}

function fileIn(folder: number, name: string, account: Account | undefined): number {
  const flags = O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_NOFOLLOW;
  const file = openSync(`/proc/self/fd/${folder}/${name}`, flags, 0o644);
  if (account !== undefined) fchownSync(file, account.userId, account.groupId);
  return file;
}

/** Best effort. Uses rm(1), which unlike Node's `rm` cannot be redirected by a symlink swap. */
export async function removeNestedSandbox(path: string): Promise<void> {
  const folder = ignoreErrors(() => openSync(dirname(path), O_RDONLY | O_DIRECTORY | O_NOFOLLOW));
  if (folder === undefined) return;
  // An ancestor may have been swapped.
  if (readlinkSync(`/proc/self/fd/${folder}`) === dirname(path)) {
    const argv = ["-rf", "--one-file-system", "--", `/proc/self/fd/3/${basename(path)}`];
    await captureProgram("rm", argv, { stdio: ["ignore", "ignore", "ignore", folder] });
  }
  closeSync(folder);
}
