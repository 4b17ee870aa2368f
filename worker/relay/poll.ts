/**
 * The relay holds a poll until there are commands or changed endpoints, or a newer poll arrives.
 * Over HTTP it also ends when its time is up; a standing poll lasts as long as its socket. A held
 * poll is not a sign of life: workerd never reports a closed connection.
 */
import { messageOf } from "../protocol/link/endpoint-log.ts";
import type * as link from "../protocol/link/messages.ts";
import { awaitPoll, isHeldBack, noteConnected } from "./connection.ts";
import { acknowledge, closeChannel, noteHeard, takeCommands } from "./delivery.ts";
import type { RefusalCode } from "./effect.ts";
import { changesAfter, followedVersion } from "./endpoints.ts";
import type { PollInput } from "./input.ts";
import {
  type Channel,
  type RelayedAgent,
  type RelaySettings,
  type RelayTurn,
  refuse,
} from "./state.ts";

const HOLD_MIN_MS = 1_000;
/** 30 s by default, so that an agent that loses one poll is still heard in time. */
const HOLD_STRETCH_MAX = 1.2;

export class Poll implements Channel {
  readonly requestId: number;
  readonly #request: link.PollRequest;
  readonly #isStanding: boolean;
  /** Set while the poll is attached. */
  #agent: RelayedAgent | undefined;

  constructor({ requestId, request, isStanding = false }: PollInput) {
    this.requestId = requestId;
    this.#request = request;
    this.#isStanding = isStanding;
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
    this.#agent = agent;
    agent.followsEndpoints = followedVersion(turn.state, this.#request) !== undefined;
    noteConnected(turn, agent);
    const { standing, timers, settings } = turn.state;
    if (this.#isStanding) {
      standing.add(agent);
      timers.delete(`life|${agent.agentId}`);
    } else timers.set(`channel|${agent.agentId}`, turn.nowMs + holdMs(this.#request, settings));
    this.flush(turn, agent);
  }

  flush(turn: RelayTurn, agent: RelayedAgent): void {
    if (isHeldBack(turn, agent)) return;
    const commands = takeCommands(agent, this.#request);
    const version = followedVersion(turn.state, this.#request);
    const endpoints = version === undefined ? undefined : changesAfter(turn, version);
    const hasChanges = Boolean(endpoints?.changes?.length);
    if (commands.length === 0 && !hasChanges) return;
    if (this.#mayPush(commands) && !hasChanges) {
      turn.effects.push({ type: "PUSH_COMMANDS", requestId: this.requestId, commands });
      return;
    }
    agent.channel = undefined;
    if (agent.numbered.length > 0) turn.state.queue.expected.add(agent.agentId);
    this.#detach(turn);
    turn.effects.push({ type: "ANSWER_POLL", requestId: this.requestId, commands, endpoints });
  }

  close(turn: RelayTurn, code?: RefusalCode): void {
    this.#detach(turn);
    const { requestId } = this;
    const version = followedVersion(turn.state, this.#request);
    const endpoints = version === undefined ? undefined : messageOf(version, []);
    if (code !== undefined) refuse(turn, requestId, code);
    else turn.effects.push({ type: "ANSWER_POLL", requestId, commands: [], endpoints });
  }

  /** Acknowledgements need no confirmation and no flow control, so a next poll would be wasted. */
  #mayPush(commands: readonly link.Command[]): boolean {
    return (
      this.#isStanding &&
      this.#request.accepts_pushes === true &&
      commands.every(({ type }) => type === "ACKNOWLEDGE")
    );
  }

  #detach(turn: RelayTurn): void {
    const agent = this.#agent;
    if (agent === undefined) return;
    this.#agent = undefined;
    awaitPoll(turn, agent);
    if (this.#isStanding) {
      turn.state.standing.delete(agent);
      noteHeard(turn, agent, turn.heardMs(this.requestId));
    } else turn.state.timers.delete(`channel|${agent.agentId}`);
  }
}

function holdMs({ hold_ms }: link.PollRequest, { pollHoldMs }: RelaySettings): number {
  if (hold_ms === undefined) return pollHoldMs;
  return Math.min(Math.max(hold_ms, HOLD_MIN_MS), Math.floor(HOLD_STRETCH_MAX * pollHoldMs));
}
