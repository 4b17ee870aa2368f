/**
 * The R2 bucket for built images. wrangler.toml cannot declare it, because R2 needs a subscription,
 * and an upload drops every binding that it does not repeat. Wrangler creates a missing bucket.
 */
import { fail } from "../cli/toolkit/command.ts";
import { fixedJurisdiction } from "./place.ts";
import type { Bindings, Upload } from "./ports.ts";
import type { Survey } from "./survey.ts";

export function imageBucket(survey: Survey, place: Bindings): Upload["images"] {
  const { name, options, configuration, deployed, placeholder } = survey;
  if (configuration.hasImageBucket) return undefined;
  const bindings = deployed?.bindings ?? placeholder;
  const bound = bindings?.get("IMAGES");
  if (bound?.bucket_name) return { name: bound.bucket_name, jurisdiction: bound.jurisdiction };
  if (!options.images) return undefined;
  const jurisdiction = place.secrets?.RIMROCK_JURISDICTION?.reveal() ?? fixedJurisdiction(bindings);
  if (jurisdiction === undefined && bindings?.has("RIMROCK_JURISDICTION"))
    fail(
      "The deployment's jurisdiction cannot be read. In Cloudflare's dashboard, create an R2 bucket in that jurisdiction, and bind it to the Worker as IMAGES.",
    );
  // A bucket's name has at most 63 characters.
  return { name: `${name.slice(0, 56)}-images`, jurisdiction };
}
