/** Entries of `RegisterRequest.features`. `../spare.ts` has another. */

export const SEEDS_ONCE_FEATURE = "seeds_once";
