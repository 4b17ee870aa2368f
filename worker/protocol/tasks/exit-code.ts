/** Mesos has no field for a command's exit code, and states it in the status message. */

import { KNOWN } from "../known-messages.ts";

/** The signals that end a process on Linux: number, name, and the words of strsignal(3). */
const SIGNALS: readonly (readonly [number, string, string])[] = [
  [1, "SIGHUP", "Hangup"],
  [2, "SIGINT", "Interrupt"],
  [3, "SIGQUIT", "Quit"],
  [4, "SIGILL", "Illegal instruction"],
  [5, "SIGTRAP", "Trace/breakpoint trap"],
  [6, "SIGABRT", "Aborted"],
  [7, "SIGBUS", "Bus error"],
  [8, "SIGFPE", "Floating point exception"],
  [9, "SIGKILL", "Killed"],
  [10, "SIGUSR1", "User defined signal 1"],
  [11, "SIGSEGV", "Segmentation fault"],
  [12, "SIGUSR2", "User defined signal 2"],
  [13, "SIGPIPE", "Broken pipe"],
  [14, "SIGALRM", "Alarm clock"],
  [15, "SIGTERM", "Terminated"],
  [16, "SIGSTKFLT", "Stack fault"],
  [24, "SIGXCPU", "CPU time limit exceeded"],
  [25, "SIGXFSZ", "File size limit exceeded"],
  [26, "SIGVTALRM", "Virtual timer expired"],
  [27, "SIGPROF", "Profiling timer expired"],
  [29, "SIGIO", "I/O possible"],
  [30, "SIGPWR", "Power failure"],
  [31, "SIGSYS", "Bad system call"],
];

const EXITED = new RegExp(String.raw`\b${KNOWN.exited}(\d{1,9})\b`);
const EXPLAINED = new RegExp(String.raw`\b${KNOWN.exited}\d+: `);
const SIGNALED = new RegExp(String.raw`\b${KNOWN.signaled}(.{1,40}?)(?: \(core dumped\))?$`);

export function signalWords(signal: string): string {
  return SIGNALS.find(([, name]) => name === signal)?.[2] ?? signal;
}

/** The command's exit code as a shell would report it; undefined if unknown. */
export function commandExitCode(message: string): number | undefined {
  const [, code] = EXITED.exec(message) ?? [];
  if (code !== undefined) return Number(code);
  const [, signal = ""] = SIGNALED.exec(message) ?? [];
  const number = /^\d{1,3}$/.test(signal)
    ? Number(signal)
    : SIGNALS.find((row) => row.includes(signal))?.[0];
  return number === undefined ? undefined : 128 + number;
}

/** Whether the agent has added a cause to the exit code. */
export function explainsExit(message: string): boolean {
  return EXPLAINED.test(message);
}
