/** The forms that `-o` gives a list. */
import { err, ok, type Result } from "../../../../worker/std/result.ts";

export type Output =
  | { readonly form: "table" | "wide" | "json" | "name" }
  | { readonly form: "template"; readonly template: string };

const FIELD = /\{\{\s*\.([^\s{}]*)\s*\}\}/g;

export function parseOutput(text: string): Result<Output, string> {
  if (text === "table" || text === "wide" || text === "json" || text === "name")
    return ok({ form: text });
  const template = text
    .replace(/^(?:go-)?template=/, "")
    .replaceAll("\\t", "\t")
    .replaceAll("\\n", "\n");
  const literal = template.replace(FIELD, "");
  if (literal !== template && !literal.includes("{{")) return ok({ form: "template", template });
  return err(
    `-o must be wide, json, name, or a template like '{{.id}} {{.resources.cpus}}', not "${text}"`,
  );
}

/** One line per item. A field that no item has is an error; `show` makes a value safe to print. */
export function fillTemplate(
  template: string,
  items: readonly unknown[],
  show: (text: string) => string,
): Result<string[], string> {
  const known = new Set(items.flatMap((item) => Object.keys(fieldsOf(item))));
  for (const [, path = ""] of template.matchAll(FIELD)) {
    const [name = ""] = path.split(".");
    if (name !== "" && items.length > 0 && !known.has(name))
      return err(
        `the -o template uses the unknown field .${name}; available fields: ${[...known].join(", ")}`,
      );
  }
  const valueAt = (item: unknown, path: string): unknown =>
    path
      .split(".")
      .filter(Boolean)
      .reduce((value, name) => fieldsOf(value)[name], item);
  return ok(
    items.map((item) =>
      template.replace(FIELD, (_, path: string) => show(fieldText(valueAt(item, path)))),
    ),
  );
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return Object.assign(Object.create(null), typeof value === "object" ? value : undefined);
}

function fieldText(value: unknown): string {
  return typeof value === "object" && value !== null ? JSON.stringify(value) : String(value ?? "");
}
