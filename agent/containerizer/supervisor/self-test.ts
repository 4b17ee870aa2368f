/** Verifies the supervisor's assumptions about this host by running it. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { makePrivateDirectory } from "../../system/files.ts";
import {
  type ContainerId,
  type Containerizer,
  type ContainerSpec,
  type ContainerTermination,
  describeLaunchError,
  describeTermination,
  generatedId,
} from "../containerizer.ts";
import { findHostTools } from "./host-tools.ts";
import type { Isolation } from "./isolation.ts";
import { SupervisedContainerizer } from "./supervised-containerizer.ts";

/** Prefix of the temporary directories. */
const FOLDER = "check-";

export type Check = Result<void, { readonly why: string }>;

/** Whether supervisors work with this runtime directory. `shell` overrides /bin/sh. */
export async function checkSupervisor(runtimeDirectory: string, shell?: string): Promise<Check> {
  const created = makePrivateDirectory(runtimeDirectory);
  if (!created.ok) return err({ why: describeLaunchError(created.error) });
  const tools = await findHostTools(shell);
  if (!tools.ok) return tools;
  let directory: string;
  try {
    // Clean up after a check that crashed.
    for (const name of readdirSync(runtimeDirectory)) {
      if (name.startsWith(FOLDER)) rmSync(join(runtimeDirectory, name), { recursive: true });
    }
    directory = mkdtempSync(join(runtimeDirectory, FOLDER));
  } catch (cause) {
    return err({ why: `Failed to write to ${runtimeDirectory}: ${String(cause)}` });
  }
  const run = async (command: string): Promise<ContainerTermination> => {
    const sandbox = mkdtempSync(join(directory, "run-"));
    const containerizer = new SupervisedContainerizer(sandbox, unconfined, { tools: tools.value });
    const end = await runTrial(containerizer, generatedId("check"), { command, sandbox });
    return end.ok ? end.value : { kind: "NOT_STARTED", message: end.error.why };
  };
  try {
    const [exited, signaled] = await Promise.all([run("exit 143"), run("kill -TERM $$")]);
    if (exited.kind === "EXITED" && exited.code === 143 && signaled.kind === "SIGNALED") {
      return ok(undefined);
    }
    const seen = `${describeTermination(exited)}; ${describeTermination(signaled)}`;
    const { sh } = tools.value;
    return err({
      why: `${sh} cannot distinguish exit status 143 from SIGTERM (saw: ${seen}); install dash as ${sh}`,
    });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

interface Trial {
  readonly command: string;
  readonly sandbox: string;
  readonly more?: Partial<ContainerSpec>;
}

type TrialEnd = Promise<Result<ContainerTermination, { readonly why: string }>>;

/** Runs a shell command in a container and waits for its end. */
export async function runTrial(
  containerizer: Containerizer,
  id: ContainerId,
  trial: Trial,
): TrialEnd {
  // Supervisors do not keep the event loop alive, and this early nothing else may.
  const hold = setInterval(() => {}, 1_000);
  try {
    const launched = await containerizer.launch(trialSpec(id, trial));
    if (!launched.ok) return err({ why: describeLaunchError(launched.error) });
    return ok(await containerizer.wait(id));
  } finally {
    clearInterval(hold);
  }
}

/** Runs the command inside a container that only waits, and ends that container. */
export async function runNestedTrial(
  containerizer: Containerizer,
  id: ContainerId,
  trial: Trial,
): TrialEnd {
  const hold = setInterval(() => {}, 1_000);
  try {
    const outer = await containerizer.launch(trialSpec(id, { ...trial, command: "exec sleep 30" }));
    if (!outer.ok) return err({ why: describeLaunchError(outer.error) });
    const [nestedId, more] = [generatedId(`${id}-nested`), { root: trial.more?.root, inside: id }];
    const nested = await runTrial(containerizer, nestedId, { ...trial, more });
    // If the container did not start, its own end says why.
    const end = (await containerizer.hasEnded(id)) ? ok(await containerizer.wait(id)) : nested;
    await containerizer.destroy(id);
    return end;
  } finally {
    clearInterval(hold);
  }
}

function trialSpec(containerId: ContainerId, { command, sandbox, more }: Trial): ContainerSpec {
  return {
    containerId,
    command: { shell: true, value: command },
    environment: {},
    sandboxDirectory: sandbox,
    limits: { cpusRequest: 1_000 },
    ...more,
  };
}

/** The trial commands leave no processes behind, so there are none to find. */
const unconfined: Isolation = {
  prepare: () => ok({ joinFiles: [] }),
  update: () => ok(undefined),
  usage: async () => ok({ timestamp: 0 }),
  processes: async () => [],
  killAll: async () => true,
  limitation: () => undefined,
  release: async () => {},
};
