/**
 * Estimates the bytes that parsed JSON takes in memory. The length of its text would not do: a
 * short variable takes ten times that.
 */

const SLOT_BYTES = 8;
const TEXT_BYTES = 16;
const OBJECT_BYTES = 48;
const KEY_BYTES = 96;

/** The fields whose keys users choose. All other keys are shared between objects. */
const MAPS = new Set(["env", "environment", "labels", "secrets", "options", "parameters"]);

export function memorySize(value: unknown, field = ""): number {
  if (value === undefined) return 0;
  if (typeof value === "string") return SLOT_BYTES + textSize(value);
  if (typeof value !== "object" || value === null) return SLOT_BYTES;
  let bytes = OBJECT_BYTES;
  if (Array.isArray(value)) for (const item of value) bytes += memorySize(item);
  else {
    for (const [key, item] of Object.entries(value))
      bytes += memorySize(item, key) + (MAPS.has(field) ? KEY_BYTES + textSize(key) : 0);
  }
  return bytes;
}

/** One character beyond Latin-1 makes V8 store the whole text with two bytes a character. */
export function textSize(text: string): number {
  return TEXT_BYTES + text.length * (/[\u0100-\uffff]/.test(text) ? 2 : 1);
}
