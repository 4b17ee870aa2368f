/** The first words that have a script of their own. `boot.ts` loads no command to choose one. */
export const QUICK_WORDS = ["agent", "exec", "logs", "run", "runs", "task"] as const;

export type QuickWord = (typeof QUICK_WORDS)[number];
