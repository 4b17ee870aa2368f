/** What the master accepts in one claim. */

export const CLAIM_COUNT_MAX = 100_000;
export const CLAIM_KINDS_MAX = 16;
export const CLAIM_PORTS_MAX = 64;
export const CLAIM_AMOUNT_MAX = 1e9;
export const CLAIM_LIMIT_SECONDS_MAX = 10 * 365 * 86_400;
/** For ids of claims and agents, keys of budgets, units, and names of resources. */
export const CLAIM_NAME_LENGTH_MAX = 512;
/** A longer `gpuModel` would not fit into a claim's regular expression. */
export const GPU_MODEL_LENGTH = 64;
