/** What users do on each page. */
import { describeJourneys } from "./describe-journeys.ts";

await describeJourneys("second");
