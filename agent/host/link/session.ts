/**
 * The agent's session with the master, over any `Transport`: it turns the core's effects into
 * requests, and their answers into inputs.
 *
 * 1. At most one registration or poll is in flight, apart from a poll that was replaced.
 * 2. Answers and retries that belong to an earlier registration are dropped, except for the calls
 *    in a poll's answer: the relay sends those only once.
 * 3. The session retries registrations, polls and standings; the core retries reports.
 */
import type { AgentId } from "../../../worker/protocol/ids.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { decodeTasks } from "../../../worker/protocol/link/task-text.ts";
import { type DecodeError, describeDecodeError } from "../../../worker/protocol/wire/json.ts";
import { defined } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Effect } from "../../core/effect.ts";
import type { Input } from "../../core/input.ts";
import { isUntrusted, TRUST_ADVICE } from "../../http-client/untrusted.ts";
import type {
  EndpointFollower,
  LinkAnswer,
  LinkError,
  LinkRequest,
  Runtime,
  SpareSource,
  Transport,
  UsageSource,
  Verb,
} from "../ports.ts";

/** Longer than a relay holds a request (25 s). */
export const REQUEST_TIMEOUT_MS = 30_000;
/** An unresponsive master must not delay the agent's exit for longer. */
const GOODBYE_TIMEOUT_MS = 2_000;

/** After an outage of this length, the other agents of the site may still count as unreachable. */
const OUTAGE_MIN_MS = 10_000;
/** How long they get to return before this agent stops routing to them. */
const SITE_RETURN_MS = 30_000;

const QUICK_ATTEMPTS = 8;
const QUICK_MIN_MS = 50;
const QUICK_MAX_MS = 250;
const SLOW_BASE_MS = 1_000;

interface Registration {
  readonly relayId: string;
  readonly sender: Pick<link.PollRequest, "agent_id" | "session_id">;
}

interface Sources {
  readonly usage?: UsageSource;
  readonly spare?: SpareSource;
  readonly endpoints?: EndpointFollower;
}

type Outcome = Result<unknown, LinkError>;

export class Session {
  readonly transport: Transport;
  /** How much output of a task the cluster keeps, by the latest answer. 0: it has no bucket. */
  outputTailBytes: number | undefined;
  readonly #runtime: Runtime;
  readonly #submit: (input: Input) => void;
  readonly #usage: UsageSource | undefined;
  readonly #spare: SpareSource | undefined;
  readonly #endpoints: EndpointFollower | undefined;
  #acceptsUsage = false;
  /** Rises whenever a registration ends or is updated. */
  #epoch = 0;
  #registration: Registration | undefined;
  #everRegistered = false;
  #pollNumber = 0;
  /** What the poll in flight acknowledges. */
  #polled: bigint | undefined;
  /** Consecutive refused polls. */
  #refusedPolls = 0;
  #latestStanding: link.Standing | undefined;
  /** Why the master is unreachable, if it is. */
  #trouble: string | undefined;
  #troubleSinceMs: number | undefined;
  #hideDeparted: (() => void) | undefined;

  constructor(
    transport: Transport,
    runtime: Runtime,
    submit: (input: Input) => void,
    { usage, spare, endpoints }: Sources = {},
  ) {
    this.#usage = usage;
    this.#spare = spare;
    this.#endpoints = endpoints;
    this.transport = transport;
    this.#runtime = runtime;
    this.#submit = submit;
    // A poll on a socket may stand for an hour. The relay ends it when a newer one arrives.
    if (endpoints) endpoints.onFollow = () => this.#polled !== undefined && this.poll(this.#polled);
  }

  get registration(): Registration | undefined {
    return this.#registration;
  }

  /**
   * Calls `makeRequest` for each attempt. With `keepsLink`, the connection and `registration` stay,
   * so relayed calls such as `logs` and `exec` go on.
   */
  register(
    makeRequest: () => link.RegisterRequest,
    { keepsLink }: { readonly keepsLink?: true } = {},
  ): void {
    if (keepsLink) this.#nextEpoch();
    else this.#endRegistration();
    this.#retry((done) => {
      const message = makeRequest();
      this.#send("register", message, (answer) => {
        if (answer.ok) this.#registered(message, answer.value);
        const isAbsurd = !answer.ok && answer.error.code === "REGISTER_AGAIN";
        done(
          isAbsurd
            ? failed(
                "the master asked the agent to register again instead of accepting its registration",
              )
            : answer,
        );
      });
    });
  }

  poll(acknowledgedCommand: bigint): void {
    this.#retry((done) => {
      const message = {
        ...this.#sender(),
        poll_number: ++this.#pollNumber,
        acknowledged_command: acknowledgedCommand,
        accepts_task_text: true,
        accepts_pushes: true,
        ...(this.#endpoints && { endpoints_version: this.#endpoints.version }),
      };
      this.#polled = acknowledgedCommand;
      this.#send("poll", message, (answer) => {
        if (message.poll_number !== this.#pollNumber) return this.#deliverCalls(answer);
        this.#polled = undefined;
        if (answer.ok) return done(this.#deliver(answer.value));
        if (answer.error.code !== "REFUSED") return done(answer);
        // The relay's path may be unknown, which only a new registration can fix.
        this.#logTrouble(answer);
        this.#backOff(++this.#refusedPolls, () => done(err({ code: "REGISTER_AGAIN" })));
      });
    });
  }

  report(report: Effect & { readonly type: "REPORT" }): void {
    const { reportNumber } = report;
    const message = {
      ...this.#sender(),
      report_number: reportNumber,
      updates: report.updates,
      executor_exits: report.executorExits,
      executor_messages: report.executorMessages,
      ...(this.#acceptsUsage && this.#usage?.withEnds(report.updates)),
    };
    this.#send("report", message, (answer) => {
      this.#logTrouble(answer);
      if (answer.ok) return this.#submit({ type: "REPORT_DONE", reportNumber });
      const fail = (): void => this.#submit({ type: "REPORT_FAILED", reportNumber });
      if ("waitMs" in answer.error) return this.#backOff(1, fail, answer.error.waitMs);
      fail();
      if (answer.error.code === "REGISTER_AGAIN") this.#submit({ type: "REGISTER_AGAIN" });
    });
  }

  /** Tries once, if the master accepts samples. */
  sendUsage(usage: link.UsageReport, confirmed: () => void): void {
    if (this.#acceptsUsage) this.sendOnce({ usage }, confirmed);
  }

  sendOnce(part: Pick<link.ReportRequest, "usage" | "spare">, confirmed: () => void): void {
    if (this.#registration === undefined) return;
    this.#send("report", { ...this.#sender(), report_number: 0, ...part }, (answer) => {
      if (answer.ok) confirmed();
    });
  }

  /** Retries until the standing arrives or a newer one replaces it. */
  sendStanding(standing: link.Standing): void {
    // The next registration will carry it.
    if (this.#registration === undefined) return;
    this.#latestStanding = standing;
    const message = standingReport(this.#registration, standing);
    this.#retry((done) => {
      if (this.#latestStanding === standing) this.#send("report", message, done);
    });
  }

  /** Closes the link, after one attempt to send `goodbye` if there is one. */
  close(goodbye: link.Standing | undefined, closed: () => void): void {
    const registration = this.#registration;
    this.#endRegistration();
    const finish = (): void => {
      this.transport.close();
      closed();
    };
    if (registration === undefined || goodbye === undefined) {
      finish();
      return;
    }
    const { relayId } = registration;
    const message = standingReport(registration, goodbye);
    this.transport.send(
      { verb: "report", relayId, message, timeoutMs: GOODBYE_TIMEOUT_MS },
      finish,
    );
  }

  #registered({ session_id }: link.RegisterRequest, answer: link.RegisterResponse): void {
    const { agent_id, relay_id } = answer;
    this.#acceptsUsage = answer.accepts_usage === true;
    if (!answer.pushes_endpoints) this.#endpoints?.drop();
    // Calls last as long as this object does.
    const kept = this.#registration;
    if (kept?.relayId !== relay_id || kept.sender.agent_id.value !== agent_id.value)
      this.#registration = { relayId: relay_id, sender: { agent_id, session_id } };
    this.outputTailBytes = answer.output_tail_bytes ?? 0;
    if (!this.#everRegistered) {
      this.#trouble = undefined;
      this.#everRegistered = true;
      // The installer waits for this line.
      this.#runtime.log(`registered as ${agent_id.value} at ${this.transport.address}`);
    }
    // The one place where an agent id comes from the wire.
    this.#submit({ type: "REGISTERED", agentId: agent_id.value as AgentId });
  }

  #deliver(answer: link.PollResponse): Outcome {
    const commands: link.Command[] = [];
    for (const command of answer.commands ?? []) {
      const decoded = decodeTasks(command);
      if (!decoded.ok) return malformed(decoded.error);
      commands.push(decoded.value);
      if (command.estimate_spare_ms !== undefined) this.#spare?.ask(command.estimate_spare_ms);
      if (command.watch_usage_ms === undefined) continue;
      // The master may have been upgraded since the registration.
      this.#acceptsUsage = true;
      this.#usage?.watch(command.watch_usage_ms);
    }
    if (answer.endpoints === undefined) this.#endpoints?.drop();
    else this.#endpoints?.take(answer.endpoints);
    this.outputTailBytes = answer.output_tail_bytes ?? 0;
    this.#refusedPolls = 0;
    this.#submit({ type: "COMMANDS", commands });
    return ok(undefined);
  }

  /** For an answer that was overtaken. The relay sends a poll's numbered commands again. */
  #deliverCalls(answer: LinkAnswer<Verb>): void {
    if (!answer.ok || !("commands" in answer.value)) return;
    const calls = answer.value.commands?.filter(({ type }) => type === "CALL");
    if (calls?.length) this.#submit({ type: "COMMANDS", commands: calls, pollStands: true });
  }

  #nextEpoch(): void {
    this.#epoch++;
    this.#polled = undefined;
  }

  #endRegistration(): void {
    this.#nextEpoch();
    this.#registration = undefined;
    this.transport.abort();
  }

  #sender(): Registration["sender"] {
    return defined(this.#registration, "polls and reports come after registration").sender;
  }

  #send<V extends Verb>(
    verb: V,
    message: LinkRequest<V>["message"],
    done: (answer: LinkAnswer<V>) => void,
  ): void {
    const epoch = this.#epoch;
    // A registration goes to the master, even while the link to a relay is open.
    const relayId = verb === "register" ? undefined : this.#registration?.relayId;
    const onPush = ({ commands = [] }: link.PollResponse): void => {
      if (epoch === this.#epoch) this.#submit({ type: "COMMANDS", commands, pollStands: true });
    };
    const request = { verb, relayId, message, timeoutMs: REQUEST_TIMEOUT_MS, onPush };
    this.transport.send(request, (answer) => {
      if (epoch === this.#epoch) done(answer);
      else this.#deliverCalls(answer);
    });
  }

  /** Repeats `attempt` until it succeeds or the registration ends. */
  #retry(attempt: (done: (outcome: Outcome) => void) => void, failures = 0): void {
    attempt((outcome) => {
      this.#logTrouble(outcome);
      if (outcome.ok) return;
      const { error } = outcome;
      if (error.code === "REGISTER_AGAIN") this.#submit({ type: "REGISTER_AGAIN" });
      else if (error.code === "GONE") this.#submit({ type: "GONE", message: error.message });
      else this.#backOff(failures + 1, () => this.#retry(attempt, failures + 1), error.waitMs);
    });
  }

  #backOff(failures: number, then: () => void, waitMs = 0): void {
    const epoch = this.#epoch;
    const delayMs = linkRetryMs(failures, this.transport.backoffCapMs, this.#runtime.random());
    this.#runtime.after(waitMs + delayMs, () => {
      if (epoch === this.#epoch) then();
    });
  }

  /** Logs when the master becomes unreachable, refuses for a new reason, or is back. */
  #logTrouble(outcome: Outcome): void {
    const { log } = this.#runtime;
    const master = `the master at ${this.transport.address}`;
    const error = outcome.ok ? undefined : outcome.error;
    if (error === undefined || !("why" in error)) {
      // A successful registration between two refused polls is not a recovery.
      if (this.#refusedPolls > 0) return;
      if (this.#trouble !== undefined && this.#everRegistered) log(`${master} is reachable again`);
      this.#trouble = undefined;
      const outageMs = this.#runtime.nowMs() - (this.#troubleSinceMs ?? Infinity);
      this.#troubleSinceMs = undefined;
      if (outageMs >= OUTAGE_MIN_MS && this.#endpoints?.version !== undefined)
        this.#runtime.after(SITE_RETURN_MS, this.#endpoints.keepEmptied());
      this.#hideDeparted = void this.#hideDeparted?.();
    } else if (this.#trouble !== error.why) {
      const advice = isUntrusted(error.why) ? ` (${TRUST_ADVICE})` : "";
      if (this.#trouble === undefined || error.code === "REFUSED" || error.isLasting || advice) {
        log(`cannot connect to ${master}: ${error.why}${advice}; tasks keep running, retrying`);
      }
      this.#trouble = error.why;
      this.#troubleSinceMs ??= this.#runtime.nowMs();
      this.#hideDeparted ??= this.#endpoints?.showDeparted();
    }
  }
}

/** The core numbers its reports from 1, which leaves 0 for these. */
function standingReport({ sender }: Registration, standing: link.Standing): link.ReportRequest {
  return { ...sender, report_number: 0, standing };
}

export function failed(why: string): Result<never, LinkError> {
  return err({ code: "FAILED", why });
}

export function malformed(error: DecodeError): Result<never, LinkError> {
  return failed(`invalid response (${describeDecodeError(error)})`);
}

/**
 * The pause after `failures` (≥ 1) attempts; `random` is in [0, 1). The first retries are quick, to
 * ride out a restart of the control plane. Later ones are random in [0, 1 s · 2ⁿ) up to `capMs`, as
 * in Mesos (core/agent/admission.ts), so that a big cluster does not return all at once.
 */
export function linkRetryMs(failures: number, capMs: number, random: number): number {
  const quick = QUICK_MIN_MS + random * (QUICK_MAX_MS - QUICK_MIN_MS);
  if (failures <= QUICK_ATTEMPTS) return quick;
  const bound = Math.min(SLOW_BASE_MS * 2 ** (failures - QUICK_ATTEMPTS - 1), capMs);
  return Math.max(quick, random * bound);
}
