/**
 * The new agent's side of a trial (`upgrade/trial.ts`). Its guard is of another release, so the
 * variable and the two messages must never change.
 */

export const TRIAL_VARIABLE = "RIMROCK_ON_TRIAL";
/** Repeated while the agent is registered, once a call has reached it. */
export const REGISTERED = "REGISTERED";
/** The machine's owner or the master has ended the agent, so the old one must not start. */
export const DISMISSED = "DISMISSED";

const REPEAT_MS = 200;

export function isOnTrial(): boolean {
  return process.env[TRIAL_VARIABLE] !== undefined && process.send !== undefined;
}

export function reportToGuard(agent: { isRegistered(): boolean; leave(): void }): void {
  if (!isOnTrial()) return;
  setInterval(() => {
    if (!process.connected) agent.leave();
    else if (agent.isRegistered()) sendToGuard(REGISTERED);
  }, REPEAT_MS).unref();
}

export function sendToGuard(message: typeof REGISTERED | typeof DISMISSED): void {
  // Without a callback, a dead guard would cause an uncaught error.
  if (isOnTrial()) process.send?.(message, () => {});
}
