/**
 * The long-poll transport. The relay holds a poll until there are commands, a newer poll arrives or
 * the time is up. A held poll is not a sign of life: workerd never reports a closed connection.
 */
import type * as link from "../protocol/link/messages.ts";
import { acknowledge, closeChannel, takeCommands } from "./delivery.ts";
import type { RefusalCode } from "./effect.ts";
import { type Channel, type RelayedAgent, type RelayTurn, refuse } from "./state.ts";

export class Poll implements Channel {
  readonly #requestId: number;
  readonly #request: link.PollRequest;
  /** Set once the poll is attached. */
  #timer: string | undefined;

  constructor(requestId: number, request: link.PollRequest) {
    this.#requestId = requestId;
    this.#request = request;
  }

  attach(turn: RelayTurn, agent: RelayedAgent): void {
    acknowledge(turn, agent, this.#request.acknowledged_command);
    const held = agent.channel;
    if (held instanceof Poll && held.#request.poll_number > this.#request.poll_number) {
      // A newer poll has overtaken this one.
      this.close(turn);
      return;
    }
    closeChannel(turn, agent);
    agent.channel = this;
    this.#timer = `channel|${agent.agentId}`;
    turn.state.timers.set(this.#timer, turn.nowMs + turn.state.settings.pollHoldMs);
    this.flush(turn, agent);
  }

  flush(turn: RelayTurn, agent: RelayedAgent): void {
    const commands = takeCommands(agent, this.#request);
    if (commands.length === 0) return;
    agent.channel = undefined;
    this.#stopTimer(turn);
    turn.effects.push({ type: "ANSWER_POLL", requestId: this.#requestId, commands });
  }

  close(turn: RelayTurn, code?: RefusalCode): void {
    this.#stopTimer(turn);
    if (code !== undefined) refuse(turn, this.#requestId, code);
    else turn.effects.push({ type: "ANSWER_POLL", requestId: this.#requestId, commands: [] });
  }

  #stopTimer({ state }: RelayTurn): void {
    if (this.#timer !== undefined) state.timers.delete(this.#timer);
  }
}
