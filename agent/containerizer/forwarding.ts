/** Base of containerizers that wrap others: passes each call on to the container's own. */
import type { ContainerId, Containerizer, ResourceLimits, TerminalSize } from "./containerizer.ts";
import type { StopSignal } from "./images/spec.ts";

export abstract class ForwardingContainerizer {
  protected abstract delegate(id: ContainerId): Containerizer;

  update(id: ContainerId, limits: ResourceLimits) {
    return this.delegate(id).update(id, limits);
  }

  usage(id: ContainerId) {
    return this.delegate(id).usage(id);
  }

  totals(id: ContainerId) {
    return this.delegate(id).totals?.(id);
  }

  async isRunnable(id: ContainerId): Promise<boolean | undefined> {
    return await this.delegate(id).isRunnable?.(id);
  }

  wait(id: ContainerId) {
    return this.delegate(id).wait(id);
  }

  kill(id: ContainerId, signal: string, to?: "MAIN") {
    return this.delegate(id).kill(id, signal, to);
  }

  terminate(id: ContainerId, signal?: StopSignal) {
    return this.delegate(id).terminate(id, signal);
  }

  hasEnded(id: ContainerId) {
    return this.delegate(id).hasEnded(id);
  }

  resize(id: ContainerId, size: TerminalSize) {
    return this.delegate(id).resize(id, size);
  }

  destroy(id: ContainerId) {
    return this.delegate(id).destroy(id);
  }
}
