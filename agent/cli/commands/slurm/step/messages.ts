/**
 * What `srun` and each node of its step tell each other. To another node, a message is one line of
 * JSON. Bytes are strings in Latin-1.
 */

import type { Variables } from "./caller.ts";

/** The nodes of one job may have agents of different releases. */
export const VERSION = 1;

export type Stream = "stdout" | "stderr";

export interface TaskOrder {
  readonly rank: number;
  readonly argv: readonly string[];
  readonly variables: Variables;
  /** Indexes into the job's CPUs and GPUs on the node. Empty: all of them. */
  readonly cpus: readonly number[];
  readonly gpus: readonly number[];
  /** Files that the node opens. Without one, the stream goes through `srun`. */
  readonly files: { readonly [Name in Stream | "stdin"]?: string | undefined };
  /** It gets the standard input of `srun` itself, or all three streams of its terminal. */
  readonly inherits?: "input" | "terminal";
}

export interface OutputStyle {
  readonly appends: boolean;
  /** The digits of the rank before each line. Undefined without --label. */
  readonly labelWidth: number | undefined;
  /** Whether a line is written before it is complete. */
  readonly isUnbuffered: boolean;
}

export interface Order {
  readonly version: number;
  /** The node's name. */
  readonly node: string;
  readonly directory: string;
  /** Shell commands that set the limits and the umask. */
  readonly setup: string;
  /** Where programs are looked up. */
  readonly path: string;
  readonly variables: Variables;
  readonly style: OutputStyle;
  readonly servesPmi: boolean;
  readonly tasks: readonly TaskOrder[];
}

export type Command =
  | ({ readonly type: "START" } & Order)
  /** Empty data ends the input. Other data is answered with TAKEN. */
  | { readonly type: "INPUT"; readonly rank: number; readonly data: string }
  | { readonly type: "PMI"; readonly rank: number; readonly line: string }
  | { readonly type: "SIGNAL"; readonly name: NodeJS.Signals };

export interface Exit {
  readonly rank: number;
  readonly code: number;
  readonly signal: NodeJS.Signals | null;
}

export type Report =
  | {
      readonly type: "OUTPUT";
      readonly rank: number;
      readonly stream: Stream;
      readonly data: string;
    }
  | { readonly type: "TAKEN"; readonly rank: number; readonly isOpen: boolean }
  | { readonly type: "PMI"; readonly rank: number; readonly line: string }
  | ({ readonly type: "EXIT" } & Exit)
  /** The step cannot give the right result. */
  | { readonly type: "FAILED"; readonly why: string }
  /** Comes last, after all output. */
  | { readonly type: "DONE" };

/** Connects `srun` to one node, and returns the function that sends to it. */
export type Connect = (report: (report: Report) => void) => (command: Command) => void;
