/**
 * The parts of messages by which other programs recognize a cause. A task's status has no code for
 * them, and installed agents send this wording, so it must never change.
 */
export const KNOWN = {
  rebooted: "The machine was restarted",
  launchFailed: "Failed to launch container: ",
  sandboxUnwritable: "Failed to write to the sandbox",
  notStarted: "before it started the command",
  /** `command-functions.sh` writes it too. */
  notSent: "before it sent the command",
  apart: " cannot reach each other (",
  noWireGuard: " has no WireGuard",
  dockerDaemon: "The Docker daemon at ",
  notResponding: " is not responding",
  outOfMemory: "Memory limit exceeded",
  fetchFailed: "Failed to fetch ",
  exited: "exited with status ",
  signaled: "terminated with signal ",
  backupCommand: "the backup's command ",
  noRepository: "there is no repository",
  takenBack: "was taken back by its provider",
  /** Mesos' master refuses a subscription in the same words. */
  notAuthorized: "Not authorized",
} as const;

export const REBOOTED_MESSAGE = `${KNOWN.rebooted} while the container was running`;

/** The secret that a task could not get. `text` is the master's part of the message. */
export function missingSecretOf(message = ""): { name: string; text: string } | undefined {
  const [text, name] = /Secret '([^'\s]+)' does not exist.*/.exec(message) ?? [];
  return text && name ? { name, text } : undefined;
}

export function roleDeniedText(role: string): string {
  return `${KNOWN.notAuthorized} to use the role '${role}'.`;
}
