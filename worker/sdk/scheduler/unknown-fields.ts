/**
 * Encoding leaves out the fields that a message does not have, and the compiler finds them only in
 * literals. This only warns, because a program may keep its own data in a message.
 */
import {
  type FieldType,
  isObject,
  messageDescriptor,
  perMessage,
} from "../../protocol/wire/descriptor.ts";

const typesOf = perMessage(
  (name) => new Map(messageDescriptor(name).fields.map((field) => [field.name, field.type])),
);

/** Warns of each field whose path is not in `warned` yet, and adds it. */
export function warnOfUnknownFields(call: object, warned: Set<string>): void {
  const visit = (value: unknown, type: FieldType, path: string): void => {
    if (type.kind !== "MESSAGE" && type.kind !== "MAP") return;
    if (Array.isArray(value)) for (const each of value) visit(each, type, path);
    if (!isObject(value)) return;
    const types = type.kind === "MAP" ? undefined : typesOf(type.name);
    for (const key of Object.keys(value)) {
      const [part, inner] = [value[key], type.kind === "MAP" ? type.value : types?.get(key)];
      // Every call passes here, and most fields are known scalars.
      if (inner !== undefined && typeof part !== "object") continue;
      const field = `${path}.${key}`;
      if (inner !== undefined) visit(part, inner, field);
      else if (part !== undefined && !warned.has(field)) {
        warned.add(field);
        console.warn(`rimrock: unknown field ${field} has no effect`);
      }
    }
  };
  visit(call, { kind: "MESSAGE", name: "mesos.v1.scheduler.Call" }, "call");
}
