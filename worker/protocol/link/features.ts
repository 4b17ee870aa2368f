/** Entries of `RegisterRequest.features`. `../agents/spare.ts` has another. */

export const SEEDS_ONCE_FEATURE = "seeds_once";
/** Its archives of volumes keep extended attributes, ACLs and the holes in sparse files. */
export const ATTRIBUTES_FEATURE = "volume_attributes";
/** It restores a volume from the name that it had in the backup. */
export const FORMER_NAMES_FEATURE = "former_names";
/** After a DRAIN with `report_uploads`, its standing says when all output is in the bucket. */
export const REPORTS_UPLOADS_FEATURE = "reports_uploads";
