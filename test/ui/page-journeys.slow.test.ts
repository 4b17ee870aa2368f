/** What users do on each page. */
import { describeJourneys, FIRST_TIER } from "./describe-journeys.ts";

await describeJourneys((file) => !FIRST_TIER.includes(file));
