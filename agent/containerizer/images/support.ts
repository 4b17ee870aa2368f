/**
 * What this machine has for running images. A trial can fail only because the machine is busy, and
 * an operator can install what is missing, so the agent repeats its trials until all have passed.
 */
import { ok, type Result } from "../../../worker/std/result.ts";
import { isProfileLoaded, type LoadedProfile, loadProfile } from "./apparmor.ts";
import { whyNoImages } from "./machine.ts";
import type { ImageOptions } from "./options.ts";
import type { OciRuntime } from "./spec.ts";

const PAUSE_MS = { first: 10_000, longest: 600_000 };
/** Later launches do not wait, because a runtime that never works would delay each of them. */
const TRIALS_BEFORE_LAUNCHES = 3;

export class ImageSupport {
  runtime: Result<OciRuntime, string>;
  /** A clause, if no image can run. */
  problem: string | undefined;
  readonly #options: ImageOptions;
  readonly #directory: string;
  #profile: LoadedProfile = ok(undefined);
  #trials = 0;
  #trying: Promise<void> | undefined;
  #onChange: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** `directory` is on the image store's file system. */
  constructor(options: ImageOptions, directory: string) {
    this.runtime = options.runtime ?? { ok: false, error: "the agent has no OCI runtime" };
    this.#options = options;
    this.#directory = directory;
  }

  /** Repeats the trials that have not passed. */
  refresh(): Promise<void> {
    this.#trying ??= this.#try().finally(() => {
      this.#trying = undefined;
    });
    return this.#trying;
  }

  /** Returns `problem`, after another trial if that may help the launch. */
  async beforeLaunch(): Promise<string | undefined> {
    const isEarly = this.#trials < TRIALS_BEFORE_LAUNCHES;
    if (this.problem !== undefined || (isEarly && !this.#isComplete)) await this.refresh();
    return this.problem;
  }

  /** The AppArmor profile for a command that starts now. */
  profile(): string | undefined {
    if (this.#profile.ok && this.#profile.value && !isProfileLoaded()) this.#loadProfile();
    return this.#profile.ok ? this.#profile.value : undefined;
  }

  /** Starts the repetitions. `onChange` is called when the agent can offer more, or less. */
  watch(onChange: () => void, pauseMs = PAUSE_MS.first): void {
    // A launch during the agent's recovery may have repeated them already.
    if (this.#onChange === undefined && this.#trials > 1) onChange();
    this.#onChange = onChange;
    if (this.#isComplete) return;
    this.#timer = setTimeout(async () => {
      await this.refresh();
      if (this.#timer) this.watch(onChange, Math.min(2 * pauseMs, PAUSE_MS.longest));
    }, pauseMs).unref();
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  get #isComplete(): boolean {
    const hasRuntime = this.runtime.ok || this.#options.findRuntime === undefined;
    return this.#trials > 0 && hasRuntime && this.problem === undefined && this.#profile.ok;
  }

  async #try(): Promise<void> {
    const { findRuntime, log } = this.#options;
    const [isFirst, hadRuntime, before] = [this.#trials === 0, this.runtime.ok, this.problem];
    if (isFirst || !this.#profile.ok) this.#loadProfile();
    const runtime = findRuntime && !hadRuntime ? await findRuntime(this.profile()) : this.runtime;
    if (isFirst || before !== undefined)
      this.problem = await whyNoImages(this.#directory, { hasRuntime: runtime.ok });
    this.runtime = runtime;
    this.#trials += 1;
    if (!isFirst && runtime.ok === hadRuntime && !this.problem === !before) return;
    log?.(this.problem ? `images cannot run: ${this.problem}` : describeRuntime(runtime));
    this.#onChange?.();
  }

  #loadProfile(): void {
    const before = this.#profile;
    this.#profile = loadProfile();
    if (before.ok && !this.#profile.ok) this.#options.log?.(this.#profile.error);
  }
}

export function describeRuntime(runtime: Result<OciRuntime, string>): string {
  return runtime.ok
    ? `images are started by ${runtime.value.path}`
    : `images run without Docker's defaults and its seccomp filter, because ${runtime.error}`;
}
