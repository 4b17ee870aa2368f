/** Merges the output of tasks by whole lines. */

import { constants, fstatSync, mkdirSync, openSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { errnoOf, ignoreErrors } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import type { OutputStyle } from "./messages.ts";

/** A longer line is written in parts, so that binary output needs little memory. */
const LINE_BYTES_MAX = 4 * 1024 ** 2;
/** A progress bar never ends its line. */
const PROGRESS_BYTES = 1_024;
/** Larger writes to a pipe may be mixed with those of other steps. */
const PIPE_BUF = 4_096;

/** It blocks, which makes the tasks wait for a slow reader. */
export function writeFully(descriptor: number, bytes: Buffer): void {
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(descriptor, bytes, at);
    } catch (error) {
      if (errnoOf(error) !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    }
  }
}

/** Nothing can be done if standard error is closed. */
export function say(line: string): void {
  ignoreErrors(() => writeFully(2, Buffer.from(`${line}\n`)));
}

export class Outputs {
  readonly #style: OutputStyle;
  readonly #files = new Map<string, number>();
  readonly #isPipe = new Map<number, boolean>();
  /** The unfinished line of each stream of each task. */
  readonly #rests = new Map<string, { descriptor: number; rank: number; text: string }>();

  constructor(style: OutputStyle) {
    this.#style = style;
  }

  /** Creates a missing directory, and opens each path only once. */
  open(path: string): number {
    const { O_WRONLY, O_CREAT, O_APPEND, O_TRUNC } = constants;
    const flags = O_WRONLY | O_CREAT | O_APPEND | (this.#style.appends ? 0 : O_TRUNC);
    ignoreErrors(() => mkdirSync(dirname(path), { recursive: true }));
    try {
      const descriptor = this.#files.get(path) ?? openSync(path, flags);
      this.#files.set(path, descriptor);
      return descriptor;
    } catch (error) {
      return fail(`cannot write the file ${path} (${errnoOf(error)})`);
    }
  }

  /** Throws if the output cannot be written. */
  add(descriptor: number, from: { rank: number; stream: string }, data: string): void {
    const key = `${from.rank} ${from.stream}`;
    const text = (this.#rests.get(key)?.text ?? "") + data;
    const lines = text.length - data.length + data.lastIndexOf("\n") + 1;
    const whole = data.includes("\n") ? lines : 0;
    const rest = text.length - whole;
    const isProgress = rest > PROGRESS_BYTES && data.slice(-rest, -1).includes("\r");
    const isEager = this.#style.isUnbuffered && this.#style.labelWidth === undefined;
    const end = isEager || isProgress || rest > LINE_BYTES_MAX ? text.length : whole;
    this.#rests.set(key, { descriptor, rank: from.rank, text: end ? text.slice(end) : text });
    if (end > 0) this.#write(descriptor, from.rank, text.slice(0, end));
  }

  /** Writes the unfinished lines. */
  flush(): void {
    const rests = [...this.#rests.values()].sort((a, b) => a.rank - b.rank);
    this.#rests.clear();
    for (const { descriptor, rank, text } of rests) this.#write(descriptor, rank, text);
  }

  #write(descriptor: number, rank: number, text: string): void {
    const { labelWidth } = this.#style;
    const label = `${`${rank}`.padStart(labelWidth ?? 0)}: `;
    const labeled = (line: string): string => label + (line.endsWith("\n") ? line : `${line}\n`);
    const shown = labelWidth === undefined ? text : text.replace(/[^\n]*\n|[^\n]+/g, labeled);
    const bytes = Buffer.from(shown, "latin1");
    const isPipe = this.#isPipe.get(descriptor) ?? fstatSync(descriptor).isFIFO();
    this.#isPipe.set(descriptor, isPipe);
    for (let at = 0; at < bytes.length;) {
      const fitting = isPipe ? bytes.subarray(at, at + PIPE_BUF).lastIndexOf("\n") + 1 : 0;
      const end = fitting > 0 ? at + fitting : bytes.length;
      writeFully(descriptor, bytes.subarray(at, end));
      at = end;
    }
  }
}
