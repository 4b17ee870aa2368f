/**
 * Lets the engine skip clients whose filters cover all that is free on an agent.
 *
 * An active client with a filter on an agent is in one of the agent's two masks: `unchecked` until
 * a look-up finds that its filters cover everything, then `covered`. The basis is what was free at
 * the last such look-up; when more becomes free, all clients are unchecked again.
 */
import { type AgentTable, NO_RANGES } from "../agent-table.ts";
import { Amounts, clearBit, hasBit, NONE, Slots, setBit, withRoom } from "../arrays.ts";

type FreeResources = Pick<AgentTable, "free" | "ranges" | "spare">;

export class FilterMasks {
  readonly #agents: FreeResources;
  #words = 1;
  readonly #rows = new Slots();
  /** Each agent's row in the arrays below. Only agents with filters have one. */
  #rowOf = new Int32Array(0);
  covered = new Int32Array(0);
  unchecked = new Int32Array(0);
  readonly #basis = new Amounts();
  #basisRanges = new Int32Array(16);
  #basisSpare = new Float64Array(16);
  /** 1 if a client may be covered. */
  #hasBasis = new Uint8Array(16);

  constructor(agents: FreeResources) {
    this.#agents = agents;
  }

  /** Widens all masks to make room for more clients. */
  setWords(words: number): void {
    if (words === this.#words) return;
    this.covered = this.#widened(this.covered, words);
    this.unchecked = this.#widened(this.unchecked, words);
    this.#words = words;
  }

  /** Where the agent's masks begin, or NONE. Uncovers its clients if more has become free. */
  at(agent: number): number {
    const row = this.#rowOf[agent] ?? NONE;
    if (row < 0 || agent >= this.#rowOf.length) return NONE;
    if (this.#hasBasis[row] === 1 && !this.#isWithinBasis(agent, row)) this.#uncover(row);
    return row * this.#words;
  }

  /** The client has filters on the agent, and they have changed. */
  add(agent: number, client: number): void {
    const at = this.#take(agent) * this.#words;
    clearBit(this.covered, at, client);
    setBit(this.unchecked, at, client);
  }

  /** The client's last filter on the agent has ended. */
  remove(agent: number, client: number): void {
    const row = this.#rowOfAgent(agent);
    if (row === NONE) return;
    const at = row * this.#words;
    clearBit(this.covered, at, client);
    clearBit(this.unchecked, at, client);
    for (let word = at; word < at + this.#words; word++) {
      if (this.covered[word] !== 0 || this.unchecked[word] !== 0) return;
    }
    this.forgetAgent(agent);
  }

  /** The client's filters cover all that is free on the agent now. */
  cover(agent: number, client: number): void {
    const row = this.#take(agent);
    const at = row * this.#words;
    if (this.#hasBasis[row] !== 1 || !this.#isBasis(agent, row)) {
      if (this.#hasBasis[row] === 1 && !this.#isWithinBasis(agent, row)) this.#uncover(row);
      // Filters that cover the larger basis cover this one too.
      this.#setBasis(agent, row);
    }
    clearBit(this.unchecked, at, client);
    setBit(this.covered, at, client);
  }

  /** For an agent with a new total, or out of service: its amounts no longer compare. */
  uncoverAgent(agent: number): void {
    const row = this.#rowOfAgent(agent);
    if (row !== NONE) this.#uncover(row);
  }

  isUnchecked(agent: number, client: number): boolean {
    const at = this.at(agent);
    return at >= 0 && hasBit(this.unchecked, at, client);
  }

  forgetAgent(agent: number): void {
    const row = this.#rowOfAgent(agent);
    if (row === NONE) return;
    this.#uncover(row);
    this.unchecked.fill(0, row * this.#words, (row + 1) * this.#words);
    this.#rowOf[agent] = NONE;
    this.#rows.giveBack(row);
  }

  forgetClient(client: number): void {
    for (let row = 0; row < this.#rows.end; row++) {
      clearBit(this.covered, row * this.#words, client);
      clearBit(this.unchecked, row * this.#words, client);
    }
  }

  #rowOfAgent(agent: number): number {
    return agent < this.#rowOf.length ? (this.#rowOf[agent] ?? NONE) : NONE;
  }

  #take(agent: number): number {
    if (agent >= this.#rowOf.length) {
      const before = this.#rowOf.length;
      this.#rowOf = withRoom(this.#rowOf, agent + 1).fill(NONE, before);
    }
    const known = this.#rowOf[agent] ?? NONE;
    if (known !== NONE) return known;
    const row = this.#rows.take();
    this.#rowOf[agent] = row;
    this.covered = withRoom(this.covered, (row + 1) * this.#words);
    this.unchecked = withRoom(this.unchecked, (row + 1) * this.#words);
    this.#basisRanges = withRoom(this.#basisRanges, row + 1);
    this.#basisSpare = withRoom(this.#basisSpare, row + 1);
    this.#hasBasis = withRoom(this.#hasBasis, row + 1);
    this.#basis.reserve(row);
    return row;
  }

  #isWithinBasis(agent: number, row: number): boolean {
    const ranges = this.#agents.ranges[agent] ?? NO_RANGES;
    if (ranges !== NO_RANGES && ranges !== this.#basisRanges[row]) return false;
    const { free, spare } = this.#agents;
    if ((spare[agent] ?? 0) > (this.#basisSpare[row] ?? 0)) return false;
    const basis = this.#basis;
    for (let kind = 0; kind < free.stride; kind++) {
      const most = kind < basis.stride ? (basis.columns[row * basis.stride + kind] ?? 0) : 0;
      if ((free.columns[agent * free.stride + kind] ?? 0) > most) return false;
    }
    return true;
  }

  #isBasis(agent: number, row: number): boolean {
    const { free, ranges, spare } = this.#agents;
    if (spare[agent] !== this.#basisSpare[row]) return false;
    const basis = this.#basis;
    if (ranges[agent] !== this.#basisRanges[row] || free.stride !== basis.stride) return false;
    for (let kind = 0; kind < free.stride; kind++) {
      const is = free.columns[agent * free.stride + kind];
      if (is !== basis.columns[row * basis.stride + kind]) return false;
    }
    return true;
  }

  #setBasis(agent: number, row: number): void {
    const { free, ranges } = this.#agents;
    for (let kind = 0; kind < free.stride; kind++) {
      this.#basis.set(row, kind, free.columns[agent * free.stride + kind] ?? 0);
    }
    this.#basisRanges[row] = ranges[agent] ?? NO_RANGES;
    this.#basisSpare[row] = this.#agents.spare[agent] ?? 0;
    this.#hasBasis[row] = 1;
  }

  #uncover(row: number): void {
    for (let word = row * this.#words; word < (row + 1) * this.#words; word++) {
      this.unchecked[word] = (this.unchecked[word] ?? 0) | (this.covered[word] ?? 0);
      this.covered[word] = 0;
    }
    this.#hasBasis[row] = 0;
  }

  #widened(masks: Int32Array<ArrayBuffer>, words: number): Int32Array<ArrayBuffer> {
    const rows = Math.floor(masks.length / this.#words);
    const wide = new Int32Array(rows * words);
    for (let row = 0; row < rows; row++) {
      wide.set(masks.subarray(row * this.#words, (row + 1) * this.#words), row * words);
    }
    return wide;
  }
}
