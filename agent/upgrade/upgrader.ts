/**
 * The first half of an upgrade, while the agent keeps working: download, compare the digest, run
 * the new file's `check`. The agent then exits, and its next start continues in `trial.ts`.
 */

import { upgradeErrors } from "../../worker/api/agent-errors.ts";
import { type Answer, messageAnswer } from "../../worker/api/answer.ts";
import {
  shortDigest,
  UPGRADE_STEP_MS,
  UPGRADE_TIMEOUT_MS,
  UPGRADE_TRIAL_MS,
} from "../../worker/protocol/agents/agent-upgrade.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { cutText } from "../../worker/std/cut-text.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { type Poster, postErrorText } from "../host/link/poster.ts";
import { isOnTrial } from "../host/on-trial.ts";
import { errnoOf } from "../system/files.ts";
import { captureProgram } from "../system/programs.ts";
import { digestOf } from "./installation.ts";
import type { UpgradeContext } from "./trial.ts";

interface UpgraderOptions extends UpgradeContext {
  readonly poster: Pick<Poster, "post">;
  /** Ends the agent and leaves its tasks running. False if it is already shutting down. */
  restart(): boolean;
}

const QUOTED_LENGTH_MAX = 500;

export class Upgrader {
  /** A call has arrived, so the control plane could also upgrade this agent again. */
  wasReached = false;
  readonly #options: UpgraderOptions;
  /** The digest that an upgrade in progress leads to. */
  #target: string | undefined;
  #failure: string | undefined;

  constructor(options: UpgraderOptions) {
    this.#options = options;
    const record = options.installation.read();
    if (isOnTrial()) this.#target = options.installation.sha256;
    else if (record?.state === "FAILED") this.#failed(record.why);
    else options.installation.clear();
  }

  /** The control plane has authorized and validated the call. Repeating it is harmless. */
  answer({ start }: link.UpgradeCall): Answer {
    this.wasReached = true;
    const { installation, obstacle, warning } = this.#options;
    const { sha256 } = installation;
    if (start !== undefined && start.sha256 !== (this.#target ?? sha256)) {
      if (obstacle !== undefined) return upgradeErrors.UPGRADE_REFUSED(obstacle);
      if (this.#target !== undefined) return upgradeErrors.UPGRADE_RUNNING(this.#target);
      void this.#start(start);
    }
    const status = {
      sha256,
      obstacle,
      warning,
      upgrading_to: this.#target,
      failure: this.#failure,
    };
    return messageAnswer("rimrock.link.UpgradeStatus", status, "application/json");
  }

  async #start(upgrade: link.Upgrade): Promise<void> {
    const { installation, log, restart } = this.#options;
    this.#target = upgrade.sha256;
    this.#failure = undefined;
    installation.clear();
    log(`upgrading to agent version ${shortDigest(upgrade.sha256)}`);
    const staged = await this.#stage(upgrade).catch((cause) =>
      err(`the new agent cannot be stored as ${installation.candidateFile}: ${errnoOf(cause)}`),
    );
    if (staged.ok && restart()) return;
    const why = staged.ok ? "the agent is shutting down" : staged.error;
    installation.giveUp(why);
    this.#failed(why);
  }

  #failed(why: string): void {
    this.#target = undefined;
    this.#failure = why;
    this.#options.log(`the last upgrade failed, so the agent keeps its current version: ${why}`);
  }

  async #stage({ sha256, timeout_ms, trial_ms }: link.Upgrade): Promise<Result<void, string>> {
    const { installation, poster } = this.#options;
    const get = { method: "GET", timeoutMs: UPGRADE_STEP_MS } as const;
    const file = await poster.post(pathOf("GET /agent/rimrock-agent.mjs", {}), "", get);
    if (!file.ok) return err(`the download failed: ${postErrorText(file.error)}`);
    const found = digestOf(file.value);
    if (found !== sha256) {
      const digests = `${shortDigest(found)}, not ${shortDigest(sha256)}`;
      return err(
        `the download has the digest ${digests}; the control plane was redeployed, or a proxy modified the file`,
      );
    }
    installation.stage(file.value);
    const checked = await checkCandidate(this.#options);
    if (!checked.ok) return checked;
    installation.write({
      state: "STAGED",
      sha256,
      timeoutMs: timeout_ms ?? UPGRADE_TIMEOUT_MS.fallback,
      trialMs: trial_ms ?? UPGRADE_TRIAL_MS.fallback,
    });
    return ok(undefined);
  }
}

async function checkCandidate(context: UpgradeContext): Promise<Result<void, string>> {
  const { nodeArgs, args, env } = context.invocation;
  const argv = [...nodeArgs, context.installation.candidateFile, "check", ...args];
  const options = { env, timeout: UPGRADE_STEP_MS, killSignal: "SIGKILL" } as const;
  const exit = await captureProgram(process.execPath, argv, options);
  if (exit.code === 0) return ok(undefined);
  const [finding] =
    /^.*FAILED.*|^\w*Error\b.*|^rimrock-agent: .*/m.exec(exit.stdout + exit.stderr) ?? [];
  const how = exit.error?.message ?? `it exited with ${exit.signal ?? `status ${exit.code}`}`;
  const why = cutText(finding?.replace(/\s+/g, " ") ?? how, QUOTED_LENGTH_MAX);
  return err(`the new agent failed its check: ${why}`);
}
