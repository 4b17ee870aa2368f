/**
 * Classic BPF as the kernel takes it for seccomp: forward jumps only, one accumulator, the system
 * call as memory. Jumps reach 255 instructions, except JA. Sources: linux/filter.h,
 * linux/bpf_common.h, linux/seccomp.h. Pure.
 */
import { assert } from "../../../../worker/std/assert.ts";

export interface Instruction {
  readonly code: number;
  /** Instructions to skip if the test holds, and if it fails. */
  readonly whenTrue: number;
  readonly whenFalse: number;
  /** Unsigned, 32 bits. */
  readonly value: number;
}

export const CODES = {
  /** Loads the 32 bits at offset `value` of `struct seccomp_data`. */
  LOAD: 0x20,
  AND: 0x54,
  JUMP: 0x05,
  IF_EQUAL: 0x15,
  IF_ABOVE: 0x25,
  IF_AT_LEAST: 0x35,
  RETURN: 0x06,
} as const;

/** The kernel's BPF_MAXINSNS. */
export const INSTRUCTIONS_MAX = 4_096;
const REACH = 255;
const BYTES = 8;

export function load(offset: number): Instruction {
  return { code: CODES.LOAD, whenTrue: 0, whenFalse: 0, value: offset };
}

export function and(value: number): Instruction {
  return { code: CODES.AND, whenTrue: 0, whenFalse: 0, value };
}

export function returnValue(value: number): Instruction {
  return { code: CODES.RETURN, whenTrue: 0, whenFalse: 0, value };
}

/** Emits a test, then the `fails` branch, then the `holds` branch. */
export function branch(
  test: { readonly code: number; readonly value: number },
  ways: { readonly holds: readonly Instruction[]; readonly fails: readonly Instruction[] },
): readonly Instruction[] {
  const { holds, fails } = ways;
  const distance = fails.length;
  if (distance <= REACH) {
    return [{ ...test, whenTrue: distance, whenFalse: 0 }, ...fails, ...holds];
  }
  const jump = { code: CODES.JUMP, whenTrue: 0, whenFalse: 0, value: distance };
  return [{ ...test, whenTrue: 0, whenFalse: 1 }, jump, ...fails, ...holds];
}

/** An array of `struct sock_filter`, little-endian as on x86_64 and aarch64. */
export function encode(instructions: readonly Instruction[]): Uint8Array {
  const bytes = new Uint8Array(instructions.length * BYTES);
  const view = new DataView(bytes.buffer);
  for (const [index, { code, whenTrue, whenFalse, value }] of instructions.entries()) {
    assert(whenTrue <= REACH && whenFalse <= REACH, "a test's jump fits into a byte");
    view.setUint16(index * BYTES, code, true);
    view.setUint8(index * BYTES + 2, whenTrue);
    view.setUint8(index * BYTES + 3, whenFalse);
    view.setUint32(index * BYTES + 4, value, true);
  }
  return bytes;
}
