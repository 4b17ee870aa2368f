/** Facts about credentials: which row a proof stands for, and what it demands of a machine. */

import type { Proof } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { parseAttributesText } from "../../resources/text.ts";
import { assert } from "../../std/assert.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { CredentialRow } from "../state/access-rows.ts";
import type { MasterState } from "../state/state.ts";

/** Undefined if the credential was revoked or replaced, or never had a row. */
export function credentialOf(
  { tables }: MasterState,
  proof: Proof | undefined,
): CredentialRow | undefined {
  const row = proof?.type === "STORED" ? tables.credential.get(proof.id) : undefined;
  return row?.password?.salt === proof?.salt ? row : undefined;
}

/** Adds the attributes that a join token has fixed. Refuses other values for their names. */
export function withFixedAttributes(
  own: readonly mesos.Attribute[] = [],
  text = "",
): Result<readonly mesos.Attribute[], CallError> {
  const fixed = parseAttributesText(text);
  assert(fixed.ok, "a join token's attributes were checked at its creation");
  const encode = (attribute: mesos.Attribute) => encodeJson("mesos.v1.Attribute", attribute);
  const names = new Set(fixed.value.map(({ name }) => name));
  const values = new Set(fixed.value.map(encode));
  const other = own.find(
    (attribute) => names.has(attribute.name) && !values.has(encode(attribute)),
  );
  if (other !== undefined) return err({ code: "ATTRIBUTE_FIXED", name: other.name, fixed: text });
  return ok([...own.filter(({ name }) => !names.has(name)), ...fixed.value]);
}
