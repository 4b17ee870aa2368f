/** All that `instances/` and `placing/` may ask of volumes. They only read `facts/` besides. */

export { noteContact, noteLoss } from "../volume-store/agent-sync.ts";
export { createRequestedVolumes, detach, inheritReservation } from "./own.ts";
export { recordCopiesOf } from "./records.ts";
export { noteReuse } from "./rename.ts";
export { newReservation, reviewHoldings } from "./reservations.ts";
export { provideVolumes, recordSeeds, sharedMountsOf, whyNoVolumes } from "./shared.ts";
