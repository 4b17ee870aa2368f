/** Writes a stored definition as YAML that reads back as the same definition. */
import { Document, isScalar, isSeq, visit } from "yaml";

/** What says most about a definition comes first. */
const LEADING = [
  ...[
    "kind",
    "id",
    "name",
    "description",
    "schedule",
    "parents",
    "image",
    "command",
    "cmd",
    "args",
  ],
  ...["instances", "cpus", "mem", "disk", "gpus", "ports", "env", "volumes", "container"],
];

export function yamlOf(definition: object): string {
  const leading = Object.fromEntries(LEADING.map((key) => [key, undefined]));
  const document = new Document({ ...leading, ...definition }, { aliasDuplicateObjects: false });
  visit(document, {
    // A constraint reads better on one line.
    Seq(_, list, parents) {
      const isInner = isSeq(parents.at(-1));
      if (isInner && !list.items.some((item) => /\n/.test(String(item)))) list.flow = true;
    },
    // Unquoted, this key would merge its value into the object.
    Pair(_, { key }) {
      if (isScalar(key) && key.value === "<<") key.type = "QUOTE_DOUBLE";
    },
    // The writer's block style loses lines that consist of spaces, and garbles keys.
    Scalar(place, scalar) {
      const text = String(scalar.value);
      if (/(^|\n)[ \t]+(\n|$)/.test(text) || (place === "key" && text.includes("\n")))
        scalar.type = "QUOTE_DOUBLE";
    },
  });
  return document.toString({
    lineWidth: 0,
    flowCollectionPadding: false,
    doubleQuotedMinMultiLineLength: Number.POSITIVE_INFINITY,
  });
}
