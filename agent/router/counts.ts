/** The router's metrics. */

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

export type Name = (typeof NAMES)[number];

export class Counts {
  onAdd: ((name: Name) => void) | undefined;
  readonly #values = new Float64Array(NAMES.length);

  /** Continues from the `metrics` of another process, whose connections stay there. */
  resume(metrics: Readonly<Record<string, number>>): void {
    for (const name of NAMES) this.set(name, metrics[`rimrock/router/${name}`] ?? 0);
    this.set("connections", 0);
  }

  get(name: Name): number {
    return this.#values[NAMES.indexOf(name)] ?? 0;
  }

  set(name: Name, value: number): void {
    this.#values[NAMES.indexOf(name)] = value;
  }

  add(name: Name): void {
    this.set(name, this.get(name) + 1);
    this.onAdd?.(name);
  }

  addResponse(status: number): void {
    this.add(STATUS_CLASSES[Math.floor(status / 100) - 1] ?? "responses_5xx");
  }

  metrics(): Record<string, number> {
    return Object.fromEntries(NAMES.map((name) => [`rimrock/router/${name}`, this.get(name)]));
  }
}
