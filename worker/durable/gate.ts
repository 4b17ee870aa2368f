/**
 * Every call from the edge passes here: is its credential still valid, is the principal within its
 * limits, and may it make the call? The counts live in memory, so they cost neither a call nor a
 * row, and a restart resets them.
 */

import { admissionErrors, claimErrors } from "../api/access-errors.ts";
import type { CallError } from "../api/master-errors.ts";
import type { Permission } from "../api/permission.ts";
import { isWhollyOpen } from "../api/realms.ts";
import { withAcls } from "../core/access/acls.ts";
import { admitCaller, streamCountOf } from "../core/access/credentials.ts";
import { strictIsolation } from "../core/facts/isolation.ts";
import { permissionError } from "../core/operator/sight.ts";
import type { RelayBatch } from "../core/relay/exchange.ts";
import type { RelayReply } from "../core/state/effect.ts";
import type { Input, Principal } from "../core/state/input.ts";
import type { PrincipalLimits } from "../core/state/settings.ts";
import { BURST_SECONDS } from "../core/state/settings.ts";
import type { MasterState } from "../core/state/state.ts";
import { secretGrantsOf } from "../core/task/secrets.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { Recent } from "../std/recent.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { Rate } from "../std/token-buckets.ts";
import { TokenBuckets } from "../std/token-buckets.ts";

interface GatePorts {
  readonly runtime: Runtime;
  state(): MasterState;
  audit(principal: Principal, call: string, error: CallError): void;
}

/** `call` names it in the audit log. The core authorizes an input within its turn. */
export type Passage = { readonly call: string } & (
  | { readonly permission: Permission }
  | { readonly input: Input }
);

/** A guess at when one of a principal's streams may have ended. */
const STREAM_WAIT_SECONDS = 10;
/** Different passwords tried for one principal, and from one address. */
const GUESSES_PER_PRINCIPAL: Rate = { burst: 30, perSecond: 0.2 };
const GUESSES_PER_SOURCE: Rate = { burst: 200, perSecond: 1 };
const REMEMBERED_GUESSES = 10_000;
/** Keeps a flood of refusals from costing a turn each. */
const AUDITS_PER_CALLER: Rate = { burst: 20, perSecond: 0.2 };

export class Gate {
  readonly #ports: GatePorts;
  readonly #streamsMax: number;
  readonly #rates: Readonly<Record<"calls" | "bytes" | "registrations", TokenBuckets>>;
  readonly #guessesByPrincipal = new TokenBuckets(GUESSES_PER_PRINCIPAL);
  readonly #guessesBySource = new TokenBuckets(GUESSES_PER_SOURCE);
  readonly #guesses = new Recent<string, true>(REMEMBERED_GUESSES);
  readonly #audits = new TokenBuckets(AUDITS_PER_CALLER);
  /** Only needed for the seconds in which edges may still have an older directory. */
  readonly #issuerVersions = new Map<string, number>();

  constructor({ calls, bytes, registrations, streams }: PrincipalLimits, ports: GatePorts) {
    const limit = (perSecond: number): TokenBuckets =>
      new TokenBuckets({ perSecond, burst: perSecond * BURST_SECONDS });
    this.#ports = ports;
    this.#streamsMax = streams;
    this.#rates = { calls: limit(calls), bytes: limit(bytes), registrations: limit(registrations) };
  }

  /** Returns the caller as the core must see it. */
  enter(claimed: Principal, passage: Passage): Result<Principal, CallError> {
    const state = this.#ports.state();
    const admitted = admitCaller(state, claimed, this.#ports.runtime.nowMs());
    // The lists depend on the caller's kind, which only its stored credential tells.
    const caller = admitted.ok ? ok(withAcls(state, admitted.value)) : admitted;
    const error = caller.ok ? this.#check(caller.value, passage) : caller.error;
    if (error === undefined) return caller;
    this.refused(claimed, passage.call, error);
    return err(error);
  }

  /**
   * For a request that a built-in framework answers. A change also gets what it may use, and so
   * does a read of services, which shows the instances that have an old value.
   */
  admit(claimed: Principal, call: string, permission: Permission): Result<Principal, CallError> {
    const caller = this.enter(claimed, { call, permission });
    if (!caller.ok) return caller;
    const state = this.#ports.state();
    const machine = state.tables.credential.get(caller.value.proof?.id ?? "")?.machine;
    const agent = state.tables.agent.get(machine?.agentId ?? "");
    const agentId = agent?.connection.state === "CONNECTED" ? agent.id : undefined;
    if (caller.value.kind === "agent") return ok({ ...caller.value, agentId });
    const isForAgents = permission.kind === "ACTION" && permission.action.type === "REGISTER_AGENT";
    if (isForAgents && isWhollyOpen(state.settings.openRealms))
      return ok({ ...caller.value, agentId: "*" });
    if (permission.kind !== "OBJECTS" && call !== "READ_SERVICES") return caller;
    const secrets = secretGrantsOf(state, caller.value);
    return ok({ ...caller.value, secrets, strict: strictIsolation(state.tables) });
  }

  /** Audits the refusal if it concerns the caller, and not a mistake in the call. */
  refused(principal: Principal, call: string, error: CallError): void {
    const { code } = error;
    if (
      code !== "NOT_AUTHORIZED" &&
      code !== "PRINCIPAL_MISMATCH" &&
      !(code in admissionErrors) &&
      !(code in claimErrors)
    )
      return;
    const who = principal.proof?.id ?? principal.source ?? "";
    if (this.#spend(this.#audits, who) === 0) this.#ports.audit(principal, call, error);
  }

  /**
   * Counts an attempt to log in. Repeating a guess from the same address is free, so a client
   * that has logged in before passes even while its password is being guessed.
   */
  guess({ value = "", source = "" }: Principal, digest: string): CallError | undefined {
    const waitSeconds = this.#guesses.get(digest)
      ? 0
      : this.#spend(this.#guessesBySource, source) || this.#spend(this.#guessesByPrincipal, value);
    if (waitSeconds > 0) return { code: "OVER_LIMIT", what: "failed logins", waitSeconds };
    this.#guesses.set(digest, true);
    return undefined;
  }

  /** Answers a relay's questions about the callers of its open calls. */
  revokedIn({ messages }: RelayBatch): readonly RelayReply[] {
    const { state, runtime } = this.#ports;
    return messages
      .filter((message) => message.type === "CHECK_CALLER")
      .filter(
        ({ proof }) =>
          this.#isOutdated({ proof }) || !admitCaller(state(), { proof }, runtime.nowMs()).ok,
      )
      .map(({ proof }) => ({ type: "REVOKED", proof }));
  }

  #isOutdated({ proof }: Principal): boolean {
    const { id = "", version = 0 } = proof ?? {};
    return version < (this.#issuerVersions.get(id) ?? 0);
  }

  #check(caller: Principal, passage: Passage): CallError | undefined {
    if (this.#isOutdated(caller)) return { code: "ISSUER_CHANGED" };
    if ("input" in passage) {
      const { input } = passage;
      if (input.type !== "DIRECTORY_CHANGED") return this.#checkLimits(caller, input.type);
      if (input.issuer) this.#issuerVersions.set(input.issuer.id, input.issuer.version);
      return undefined;
    }
    return this.#checkLimits(caller) ?? permissionError(caller, passage.permission);
  }

  #checkLimits(
    { value = "", kind, proof, bytes = 0 }: Principal,
    type?: Input["type"],
  ): CallError | undefined {
    if (proof === undefined) return undefined;
    const over = (what: string, waitSeconds: number): CallError => ({
      code: "OVER_LIMIT",
      what: `${what} from the principal '${value}'`,
      waitSeconds,
    });
    const isStream = type === "SUBSCRIBE" || type === "OPERATOR_SUBSCRIBE";
    const amounts = {
      calls: 1,
      bytes,
      registrations: isStream || type === "AGENT_REGISTER" ? 1 : 0,
    };
    // Machines share a principal, but each has its own limits.
    const who = kind === "agent" ? `agent ${proof.id}` : `principal ${value}`;
    for (const what of ["calls", "bytes", "registrations"] as const) {
      const waitSeconds = amounts[what] && this.#spend(this.#rates[what], who, amounts[what]);
      if (waitSeconds > 0) return over(what, waitSeconds);
    }
    const isFull = isStream && streamCountOf(this.#ports.state(), value) >= this.#streamsMax;
    return isFull ? over("open streams", STREAM_WAIT_SECONDS) : undefined;
  }

  /** Spends the amount and returns 0, or returns the seconds to wait. */
  #spend(limit: TokenBuckets, key: string, amount = 1): number {
    const nowMs = this.#ports.runtime.nowMs();
    const waitSeconds = limit.waitSeconds(key, nowMs);
    if (waitSeconds === 0) limit.spend(key, nowMs, amount);
    return waitSeconds;
  }
}
