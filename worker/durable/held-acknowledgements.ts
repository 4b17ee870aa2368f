/**
 * Holds back the acknowledgements of status updates. Sent one by one, they would cost a task three
 * exchanges with its agent, which needs them only before it resends an update, after 10 s.
 *
 * 1. They leave ahead of the next other message about their agent, so its messages stay in order.
 * 2. Otherwise they leave after a wait that grows with the number of waiting agents: the busier the
 *    cluster, the further apart a task's acknowledgements are.
 */
import type { RelayEffect, TurnMessage } from "../core/relay/exchange.ts";
import type { AgentId } from "../protocol/ids.ts";
import type { CancelTimer, Runtime } from "../runtime/runtime.ts";

const WAIT_STEP_MS = 50;
const WAIT_PER_AGENT_MS = 10;
const WAIT_MAX_MS = 1_000;

export class HeldAcknowledgements {
  readonly #runtime: Runtime;
  readonly #onDue: (messages: readonly TurnMessage[]) => void;
  /** The agent that has waited longest comes first. */
  readonly #held = new Map<AgentId, { readonly sinceMs: number; messages: TurnMessage[] }>();
  /** Advances with the timer only, so a clock that jumps cannot hold anything back. */
  #elapsedMs = 0;
  #cancel: CancelTimer | undefined;

  constructor(runtime: Runtime, onDue: (messages: readonly TurnMessage[]) => void) {
    this.#runtime = runtime;
    this.#onDue = onDue;
  }

  /** Returns what must be sent now. */
  pass(sent: TurnMessage): readonly TurnMessage[] {
    const { message } = sent;
    if (message.type === "WAKE_RELAY") return [sent];
    const { agentId } = message.type === "ADD_TO_RELAY" ? message.agent : message;
    const held = this.#held.get(agentId) ?? { sinceMs: this.#elapsedMs, messages: [] };
    held.messages.push(sent);
    if (!isAcknowledgement(message)) {
      this.#held.delete(agentId);
      return held.messages;
    }
    this.#held.set(agentId, held);
    if (this.#cancel === undefined) this.#wait();
    return [];
  }

  close(): void {
    this.#cancel?.();
  }

  #wait(): void {
    const beganMs = this.#runtime.monotonicMs();
    this.#cancel = this.#runtime.after(WAIT_STEP_MS, () => {
      this.#cancel = undefined;
      this.#elapsedMs += Math.max(this.#runtime.monotonicMs() - beganMs, WAIT_STEP_MS);
      this.#onDue(this.#takeDue());
      if (this.#held.size > 0) this.#wait();
    });
  }

  #takeDue(): readonly TurnMessage[] {
    const waitMs = Math.min(this.#held.size * WAIT_PER_AGENT_MS, WAIT_MAX_MS);
    const due: TurnMessage[][] = [];
    for (const [agentId, { sinceMs, messages }] of this.#held) {
      if (this.#elapsedMs - sinceMs < waitMs) break;
      this.#held.delete(agentId);
      due.push(messages);
    }
    return due.flat();
  }
}

function isAcknowledgement(message: RelayEffect): boolean {
  return (
    message.type === "SEND_COMMANDS" && message.commands.every(({ type }) => type === "ACKNOWLEDGE")
  );
}
