/** The agent's exit codes that a service manager has to know. */

/**
 * The master removed this agent: it was marked gone, or its machine was taken down. A restart does
 * not help until an operator follows the advice in the log (systemd:
 * `RestartPreventExitStatus=20`). Node, the shell and signals do not use this code.
 */
export const REMOVED_BY_MASTER = 20;

/** An upgrade continues at the next start. EX_TEMPFAIL of sysexits(3). */
export const RESTART_WANTED = 75;
