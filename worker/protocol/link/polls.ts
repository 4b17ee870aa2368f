/** How long a relay holds a poll without `hold_ms`. Such an agent gives up at 30 s. */
export const POLL_HOLD_MS = 25_000;
