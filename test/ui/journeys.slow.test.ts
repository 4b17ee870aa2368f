/** Signing in, and opening every page. CI's second tier has the other journeys. */
import { describeJourneys } from "./describe-journeys.ts";

await describeJourneys("first");
