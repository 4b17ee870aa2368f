// Derives protocol/common-fields.ts from the schemas in common-fields.ts. The protocol cannot infer
// that type itself, because the SDK's users do not have valibot. `npm run generate` runs this file.
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { contractSchemas } from "../../protocol/http/schemas.mjs";

const source = fileURLToPath(new URL("common-fields.ts", import.meta.url));
const { routes: fields, resolve } = contractSchemas(source, "DeclaredFields");

function typeOf(given) {
  const schema = resolve(given);
  const { type, anyOf, items, properties, additionalProperties: values } = schema;
  const literals = "const" in schema ? [schema.const] : schema.enum;
  if (literals) return literals.map((each) => JSON.stringify(each)).join(" | ");
  if (anyOf) return anyOf.map(typeOf).join(" | ");
  if (items) return `readonly (${typeOf(items)})[]`;
  if (values) return `Readonly<Record<string, ${typeOf(values)}>>`;
  if (properties) return objectOf(properties, schema.required);
  if (type === undefined) throw new Error(`a field has no JSON type: ${JSON.stringify(schema)}`);
  return [type].flat().join(" | ");
}

function objectOf(properties, required = []) {
  const members = Object.entries(properties).map(([name, field]) => {
    if (!field.description)
      throw new Error(`the field '${name}' needs a comment for the reference`);
    const comment = `/** ${field.description.replaceAll("\n", "\n * ")} */`;
    return `${comment}\nreadonly ${name}${required.includes(name) ? "" : "?"}: ${typeOf(field)};\n`;
  });
  return `{\n${members.join("")}}`;
}

writeFileSync(
  new URL("../../protocol/common-fields.ts", import.meta.url),
  `// Generated from worker/frameworks/task/common-fields.ts by \`npm run generate\`; do not edit.

export interface CommonFields ${objectOf(fields)}
`,
);
