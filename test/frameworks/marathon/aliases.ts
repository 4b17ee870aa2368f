/** Short names that stay the same from run to run, for ids and versions in transcripts. */

const UUID = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}";
const TIME = String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z`;
const EVENT_TIME_FIELD =
  "timestamp|\\w*[sS]ince|st\\w+At|terminatedAt|\\w+OfferAt|\\w+Success|last(?:Failure|Changed|Updated)|start|end";

export class Aliases {
  readonly #aliases = new Map<string, string>();
  readonly #counts = new Map<string, number>();

  shorten(text: string): string {
    const all = (source: string) => new RegExp(source, "g");
    return text
      .replace(all(`([\\w.-]+\\.instance)-${UUID}`), (id, kind) => this.#alias(id, kind))
      .replace(/"(slaveId|agentId|frameworkId|uuid)":"[^"]+"/g, '"$1":"ID"')
      .replace(/"offer":\{"id":"[^"]+"/g, '"offer":{"id":"ID"')
      .replace(all(UUID), (id) => this.#alias(id, "deployment"))
      .replace(all(`"(${EVENT_TIME_FIELD})":"${TIME}"`), '"$1":"TIME"')
      .replace(all(`(?!2001|1970|2026-01-31)${TIME}`), (time) => this.#alias(time, "version"))
      .replace(/(?<![\d.])31\d{3}\b/g, "31xxx");
  }

  expand(text: string): string {
    const originals = new Map([...this.#aliases].map(([original, alias]) => [alias, original]));
    const pattern = /(?:\w+\.instance|deployment|version)-\d+\b/g;
    return text.replace(pattern, (alias) => originals.get(alias) ?? alias);
  }

  #alias(original: string, kind: string): string {
    const known = this.#aliases.get(original);
    if (known !== undefined) return known;
    const number = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, number);
    this.#aliases.set(original, `${kind}-${number}`);
    return `${kind}-${number}`;
  }
}
