/** The signals that a framework can have an agent send to a task's main process. */

/** Not STOP or KILL: a task that is ended goes through a kill, which its status then shows. */
export const TASK_SIGNALS = [
  "HUP",
  "INT",
  "QUIT",
  "USR1",
  "USR2",
  "ALRM",
  "TERM",
  "CONT",
  "URG",
  "XCPU",
  "XFSZ",
  "VTALRM",
  "PROF",
  "PWR",
  "IO",
] as const;

export type TaskSignal = (typeof TASK_SIGNALS)[number];

export const WARNING_SECONDS = 60;

/** Accepts any case, with or without `SIG`. */
export function taskSignalOf(text: string): TaskSignal | undefined {
  const name = text.toUpperCase().replace(/^SIG/, "");
  return TASK_SIGNALS.find((it) => it === name);
}

/** Starts the data of a MESSAGE call, which continues with `SIGNAL TASK_ID`. */
export const SIGNAL_MESSAGE = "rimrock.signal ";

/** A stop sends these to every process of a task, so a gang's launcher does not pass them on. */
export const STOP_SIGNAL_NAMES = ["TERM", "INT", "HUP", "QUIT"] as const;
