/** The first words of the commands that the quick script has. `boot.ts` loads no command for it. */
export const QUICK_WORDS = ["agent", "exec", "logs", "run", "runs", "task"] as const;

export type QuickWord = (typeof QUICK_WORDS)[number];
