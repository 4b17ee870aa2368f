/** Writes Prometheus' text format, version 0.0.4. */

export const EXPOSITION_TYPE = "text/plain; version=0.0.4; charset=utf-8";

export interface Family {
  readonly name: string;
  readonly type: "gauge" | "counter" | "summary" | "histogram";
  readonly help: string;
}

export type Labels = Readonly<Record<string, string>>;

const familyOf =
  (type: Family["type"]) =>
  (name: string, help: string): Family => ({ name: `rimrock_${name}`, type, help });

export const gauge = familyOf("gauge");
export const counter = familyOf("counter");
export const summary = familyOf("summary");
export const histogram = familyOf("histogram");

const LABEL_LENGTH_MAX = 255;

export class Exposition {
  /** Each family's values by the text that follows its name. */
  readonly #families = new Map<Family, Map<string, number>>();

  /** Values whose labels read the same are summed: a series must not appear twice. */
  add(
    family: Family,
    value: number,
    labels: Labels = {},
    suffix: "" | "_bucket" | "_sum" | "_count" = "",
  ): void {
    const series = this.#families.get(family) ?? new Map<string, number>();
    this.#families.set(family, series);
    const pairs = Object.entries(labels)
      .map(([name, text]) => `${name}="${escaped(text)}"`)
      .join(",");
    const key = suffix + (pairs && `{${pairs}}`);
    series.set(key, (series.get(key) ?? 0) + value);
  }

  text(): string {
    let text = "";
    for (const [{ name, type, help }, series] of this.#families) {
      text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
      for (const [key, value] of series)
        text += `${name}${key} ${String(value).replace("Infinity", "Inf")}\n`;
    }
    return text;
  }
}

/** The format has no escapes for other control characters, or for half a surrogate pair. */
function escaped(text: string): string {
  return text
    .slice(0, LABEL_LENGTH_MAX)
    .replace(/["\\\n]/g, (found) => (found === "\n" ? "\\n" : `\\${found}`))
    .replace(/[\p{Cc}\p{Surrogate}]/gu, "\ufffd");
}
