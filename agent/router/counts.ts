/** The router's metrics, in memory that its thread writes and the agent's thread reads. */

const STATUS_CLASSES = [
  "responses_1xx",
  "responses_2xx",
  "responses_3xx",
  "responses_4xx",
] as const;
const NAMES = [
  ...STATUS_CLASSES,
  "responses_5xx",
  "retries",
  "connections",
  "connections_max",
  "connections_dropped",
] as const;

type Name = (typeof NAMES)[number];

export class Counts {
  readonly memory: SharedArrayBuffer;
  readonly #values: Float64Array;

  constructor(memory = new SharedArrayBuffer(NAMES.length * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#values = new Float64Array(memory);
  }

  get(name: Name): number {
    return this.#values[NAMES.indexOf(name)] ?? 0;
  }

  set(name: Name, value: number): void {
    this.#values[NAMES.indexOf(name)] = value;
  }

  add(name: Name): void {
    this.set(name, this.get(name) + 1);
  }

  addResponse(status: number): void {
    this.add(STATUS_CLASSES[Math.floor(status / 100) - 1] ?? "responses_5xx");
  }

  metrics(): Record<string, number> {
    return Object.fromEntries(NAMES.map((name) => [`rimrock/router/${name}`, this.get(name)]));
  }
}
