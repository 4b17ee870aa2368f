/** Signing in, and opening every page. CI's second tier has the other journeys. */
import { describeJourneys, FIRST_TIER } from "./describe-journeys.ts";

await describeJourneys((file) => FIRST_TIER.includes(file));
