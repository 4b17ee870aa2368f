/**
 * What every core does towards the master: it follows its subscription, reconciles, repeats kills,
 * answers offers, asks for declined ones again when its needs change, and claims what it waits for.
 */

import { RIGHTS_NOTICE } from "../../protocol/claim-limits.ts";
import {
  FLEET_START_NOTICE,
  FLEET_UNFIT_NOTICE,
  FLEETS_NOTICE,
  type FleetsNotice,
} from "../../protocol/fleets/fleets.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { decodeUtf8 } from "../../protocol/wire/utf8.ts";
import { type Answer, OfferPool } from "../../sdk/placement/offer-pool.ts";
import { Leftovers } from "../../sdk/placement/packing.ts";
import type { Site } from "../../sdk/placement/site.ts";
import { TaskLedger } from "../../sdk/scheduler/task-ledger.ts";
import { defined } from "../../std/assert.ts";
import { least } from "../../std/least.ts";
import { isSameJson } from "../../std/plain-json.ts";
import type { Row, Table } from "../../std/table.ts";
import { type Batch, Batches } from "./batches.ts";
import { Claims, type Wishes } from "./claims.ts";
import type { Author, Input, Kinds, MasterEvent } from "./contract.ts";
import type { Tables } from "./tables.ts";
import type { Turn } from "./turn.ts";

/** An offer that grows returns at once. Any other would only wake the object. */
const REFUSE_SECONDS = 86_400;
/** Each takes a call of its own. */
const LEFT_OVERS_MAX = 16;
const AGENTS_KEPT = 32;
const KEY = "session";

/** What has to outlast the object's sleep. */
interface SessionRow extends Row {
  readonly homeRegion?: string;
  readonly isReconciling: boolean;
  readonly fleets?: Exclude<FleetsNotice, "NONE"> | undefined;
  readonly fleetStartSeconds?: number;
  readonly unfitClaims?: readonly string[];
}

/** The batch of offers that is being answered. */
export interface OpenBatch extends Batch {
  readonly nowMs: number;
  /**
   * By the id of each delivered claim whose work has launched nothing yet, the agents on which an
   * instance did fit. A gang leaves those unused because of the others.
   */
  readonly unused: Map<string, Set<string>>;
}

type Use = (pool: OfferPool<Author>, offers: readonly mesos.Offer[]) => void;

export class Session {
  /** The core adds, kills and forgets its tasks; `hear` reports their updates. */
  readonly ledger = new TaskLedger();
  readonly claims: Claims;
  readonly #batches = new Batches();
  readonly #principal: string;
  readonly #rows: Table<SessionRow>;
  readonly #reviving = new Set<string>();
  /** By id, the latest last. */
  readonly #agents = new Map<string, Site>();
  readonly #leftovers = new Leftovers();
  #current: OpenBatch | undefined;
  #frameworkId: string | undefined;
  #homeRegion: string | undefined;
  #fleets: FleetsNotice;
  #fleetStartSeconds: number | undefined;
  #unfitClaims: readonly string[] | undefined;

  constructor(tables: Tables, principal: string) {
    this.#principal = principal;
    this.#rows = tables.open<SessionRow>(KEY, () => KEY);
    this.#homeRegion = this.#rows.get(KEY)?.homeRegion;
    this.#fleets = this.#rows.get(KEY)?.fleets ?? "NONE";
    this.#fleetStartSeconds = this.#rows.get(KEY)?.fleetStartSeconds;
    this.#unfitClaims = this.#rows.get(KEY)?.unfitClaims;
    this.claims = new Claims(tables);
  }

  /** Set while the subscription stands. */
  get frameworkId(): string | undefined {
    return this.#frameworkId;
  }

  get homeRegion(): string | undefined {
    return this.#homeRegion;
  }

  /** As the master last reported it. A framework that has never subscribed has no report. */
  get fleets(): FleetsNotice {
    return this.#fleets;
  }

  get hasFleets(): boolean {
    return this.#fleets !== "NONE";
  }

  /** How long a machine of the slowest fleet may take to join. */
  get fleetStartSeconds(): number {
    return this.hasFleets ? (this.#fleetStartSeconds ?? 0) : 0;
  }

  /** The IDs of the claims that no fleet could serve, as the master last reported them. */
  get unfitClaims(): readonly string[] {
    return this.#unfitClaims ?? [];
  }

  /** Only during `answer`. */
  get batch(): OpenBatch {
    return defined(this.#current, "offers are being answered");
  }

  nextDueMs(): number | undefined {
    return least([this.ledger.nextDueMs(), this.claims.nextDueMs(), this.#batches.nextDueMs()]);
  }

  /** Some agents that have made offers since the object started. */
  recentAgents(): readonly Site[] {
    return [...this.#agents.values()];
  }

  /** Call this with each input and each of its events, before the core handles it. */
  hear<K extends Kinds>(turn: Turn<K>, heard: Input<K> | MasterEvent): void {
    if (heard.type === "UPDATE") this.ledger.update(heard.status);
    else if (heard.type === "RESCIND") this.#batches.rescind(heard.offer_id.value);
    else if (heard.type === "MESSAGE" && isNotice(heard, RIGHTS_NOTICE)) this.claims.repeat();
    else if (heard.type === "MESSAGE" && isNotice(heard, FLEET_START_NOTICE))
      this.#fleetStartSeconds = Number(decodeUtf8(heard.data));
    else if (heard.type === "MESSAGE" && isNotice(heard, FLEET_UNFIT_NOTICE))
      this.#unfitClaims = noticeIn(heard);
    else if (heard.type === "MESSAGE") this.#fleets = fleetsIn(heard) ?? this.#fleets;
    else if (heard.type === "SUBSCRIBED") {
      // A notice follows if there are any.
      this.#fleets = "NONE";
      this.claims.subscribed();
      this.#frameworkId = heard.framework_id.value;
      this.#homeRegion = heard.master_info?.domain?.fault_domain?.region.name;
      this.ledger.subscribed();
      // Finds the tasks that the core does not know.
      turn.effects.push({ type: "CALL", call: { type: "RECONCILE", reconcile: {} } });
    } else if (heard.type === "RESTARTED" && heard.frameworkId !== undefined) {
      this.#frameworkId = heard.frameworkId;
      if (this.#rows.get(KEY)?.isReconciling) this.ledger.subscribed();
      else this.ledger.resumed();
    } else if (heard.type === "DISCONNECTED") {
      this.#frameworkId = undefined;
      this.ledger.disconnected();
      this.claims.disconnected();
      this.#batches.clear();
    }
  }

  /**
   * Accepts what `use` takes from the pool, and declines the rest until `revive`. Backfill offers
   * come in pools of their own.
   */
  answer<K extends Kinds>(turn: Turn<K>, offers: readonly mesos.Offer[], use: Use): void {
    const { nowMs } = turn;
    for (const batch of this.#batches.sort(offers, nowMs)) {
      const unused = new Map(Array.from(batch.deliveries.keys(), (id) => [id, new Set<string>()]));
      this.#current = { ...batch, nowMs, unused };
      this.#answerBatch(turn, batch.offers, use);
      this.#current = undefined;
      for (const [id, suitable] of unused) {
        const held = batch.deliveries.get(id)?.map(({ agent_id }) => agent_id.value) ?? [];
        const unsuitable = held.filter((agentId) => !suitable.has(agentId));
        this.claims.avoid(id, unsuitable.length > 0 ? unsuitable : held, nowMs);
      }
    }
  }

  #answerBatch<K extends Kinds>(
    { nowMs, random, effects }: Turn<K>,
    offers: readonly mesos.Offer[],
    use: Use,
  ): void {
    const pool = new OfferPool<Author>(offers, {
      nowMs,
      random: random.next,
      principal: this.#principal,
      homeRegion: this.#homeRegion,
      leftovers: this.#leftovers,
    });
    for (const site of pool.roles().flatMap((role) => pool.sites(role).slice(0, AGENTS_KEPT))) {
      this.#agents.delete(site.agentId);
      this.#agents.set(site.agentId, site);
    }
    for (const id of [...this.#agents.keys()].slice(0, -AGENTS_KEPT)) this.#agents.delete(id);
    use(pool, offers);
    const answers = pool.answers(REFUSE_SECONDS);
    const isOfUse = answers.some(({ call }) => call.type === "ACCEPT");
    for (const answer of isOfUse ? answers.flatMap(asLeftOvers) : answers) {
      effects.push({ type: "CALL", ...answer });
    }
  }

  /** Something waits in the role that a declined offer might suit. */
  revive(role: string): void {
    this.#reviving.add(role);
  }

  /** Call this last in each step, before the Changes are taken. */
  finish<K extends Kinds>(turn: Turn<K>, wishesOf: () => Wishes): void {
    const { nowMs, random, effects } = turn;
    const roles = [...this.#reviving];
    this.#reviving.clear();
    if (this.#frameworkId === undefined) return;
    for (const call of this.ledger.due(nowMs, random.next())) effects.push({ type: "CALL", call });
    const offer_ids = this.#batches.takeOverdue(nowMs).map(({ id }) => id);
    if (offer_ids.length > 0) {
      const decline = { offer_ids, filters: { refuse_seconds: 0 } };
      effects.push({ type: "CALL", call: { type: "DECLINE", decline } });
    }
    this.claims.review(turn, wishesOf, this);
    if (roles.length > 0)
      effects.push({ type: "CALL", call: { type: "REVIVE", revive: { roles } } });
    const row: SessionRow = {
      seq: 0,
      homeRegion: this.#homeRegion,
      isReconciling: !this.ledger.isReconciled,
      ...(this.#fleets !== "NONE" && {
        fleets: this.#fleets,
        fleetStartSeconds: this.#fleetStartSeconds,
        unfitClaims: this.#unfitClaims,
      }),
    };
    const stored = this.#rows.get(KEY);
    const isStored =
      stored?.isReconciling === row.isReconciling &&
      stored.homeRegion === row.homeRegion &&
      stored.fleetStartSeconds === row.fleetStartSeconds &&
      isSameJson(stored.unfitClaims, row.unfitClaims) &&
      stored.fleets === row.fleets;
    if (!isStored) this.#rows.put(row);
  }
}

type Message = Extract<MasterEvent, { readonly type: "MESSAGE" }>;

/** No executor can forge a message without an agent ID. */
export function isNotice({ agent_id, executor_id }: Message, name: string): boolean {
  return !agent_id.value && executor_id.value === name;
}

/** Undefined for any other message. */
function fleetsIn(message: Message): FleetsNotice | undefined {
  return isNotice(message, FLEETS_NOTICE) ? noticeIn<FleetsNotice>(message) : undefined;
}

export function noticeIn<T>({ data }: Message): T {
  return JSON.parse(defined(decodeUtf8(data), "the master sends UTF-8"));
}

/**
 * Two declines within a second withhold an agent for a second (decision 6), so launches in quick
 * succession would all go to the agent used last. An ACCEPT without operations returns an offer as
 * left over instead. A batch that launches nothing is declined, and braked.
 */
function asLeftOvers(answer: Answer<Author>): readonly Answer<Author>[] {
  if (answer.call.decline === undefined) return [answer];
  const { offer_ids = [], filters } = answer.call.decline;
  const answers = offer_ids.slice(0, LEFT_OVERS_MAX).map(
    (id): Answer<Author> => ({
      call: { type: "ACCEPT", accept: { offer_ids: [id], operations: [], filters } },
      authors: [],
    }),
  );
  const decline = { offer_ids: offer_ids.slice(LEFT_OVERS_MAX), filters };
  return decline.offer_ids.length === 0
    ? answers
    : [...answers, { call: { type: "DECLINE", decline } }];
}
