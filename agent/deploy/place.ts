/** Where a deployment's objects live. The first deployment fixes it. */
import {
  JURISDICTIONS,
  jurisdictionProblem,
  LOCATIONS,
  SOME_JURISDICTION,
} from "../../worker/protocol/deployment.ts";
import { Secret } from "../../worker/std/secret.ts";
import { fail, failUsage } from "../cli/toolkit/command.ts";
import { alignColumns } from "../cli/toolkit/terminal/print.ts";
import type { Options } from "./options.ts";
import type { Bindings, Ports } from "./ports.ts";
import type { Deployed, Survey } from "./survey.ts";

type Place = Partial<Pick<Options, "location" | "jurisdiction">>;

/** These are secrets because no configuration makes an upgrade drop a secret. */
const SECRETS = [
  ["jurisdiction", "RIMROCK_JURISDICTION"],
  ["location", "RIMROCK_LOCATION"],
] as const;
/** Repeats them in a variable, which later runs can read. The Worker checks against it. */
const RECORD = "RIMROCK_PLACE";

const NAMES: Readonly<Record<string, string>> = {
  wnam: "western North America",
  enam: "eastern North America",
  sam: "South America",
  weur: "western Europe",
  eeur: "eastern Europe",
  apac: "Asia-Pacific",
  "apac-ne": "northeast Asia-Pacific",
  "apac-se": "southeast Asia-Pacific",
  oc: "Oceania",
  afr: "Africa",
  me: "the Middle East",
  eu: "the European Union",
  us: "the United States",
  fedramp: "FedRAMP data centers",
};

/** Cloudflare accepts these hints, but its "Data location" page says that no objects run there. */
const UNSERVED = ["sam", "afr", "me"];
const ELSEWHERE = "Cloudflare may run it on another continent";

export async function placeBindings(survey: Survey, ports: Ports): Promise<Bindings> {
  const { options, deployed, configuration } = survey;
  for (const [flag, variable] of SECRETS) {
    const configured = configuration.variables[variable];
    if (configured === undefined || configured === deployed?.bindings.get(variable)?.text) continue;
    fail(`Remove ${variable} from wrangler.toml: only --${flag} sets it, at the first deployment.`);
  }
  if (deployed !== undefined) {
    refuseMove(options, deployed);
    return recordOf(deployed.bindings);
  }
  const isGiven = (options.location ?? options.jurisdiction) !== undefined;
  if (options.location && UNSERVED.includes(options.location))
    ports.warn(`The control plane is meant for ${NAMES[options.location]}, but ${ELSEWHERE}.`);
  if (!isGiven && survey.build) {
    const { placeholder } = survey;
    if (placeholder && SECRETS.some(([, variable]) => placeholder.has(variable)))
      return recordOf(placeholder);
    fail(
      `The Worker has no location. In Cloudflare's dashboard, add the secret RIMROCK_LOCATION (one of ${LOCATIONS.join(", ")}), and retry the build.`,
    );
  }
  if (!isGiven && options["dry-run"]) {
    ports.say("A real run first asks for a location or a jurisdiction, and stores it as a secret.");
    return {};
  }
  const place = isGiven ? options : await askForPlace(ports);
  const chosen = SECRETS.flatMap(([flag, variable]) =>
    place[flag] ? { variable, text: place[flag] } : [],
  );
  return {
    secrets: Object.fromEntries(chosen.map(({ variable, text }) => [variable, new Secret(text)])),
    variables: { [RECORD]: chosen.map(({ text }) => text).join(",") },
  };
}

/** Checks the record, or adds one for a place that was set in the dashboard. */
function recordOf(bindings: Deployed["bindings"]): Bindings {
  const bound = bindings.get("RIMROCK_JURISDICTION");
  const current = (bound && (bound.text ?? SOME_JURISDICTION)) || undefined;
  if (!bindings.has(RECORD)) return { variables: { [RECORD]: current ?? "unrestricted" } };
  const problem = jurisdictionProblem(current, bindings.get(RECORD)?.text);
  return problem ? fail(`RIMROCK_JURISDICTION ${problem}`) : {};
}

/** Undefined also if it was set as a secret in the dashboard. */
export function fixedJurisdiction(bindings: Deployed["bindings"] | undefined): string | undefined {
  const fixed = bindings?.get("RIMROCK_JURISDICTION")?.text ?? bindings?.get(RECORD)?.text;
  return fixed?.split(",").find((each) => JURISDICTIONS.includes(each));
}

/** Repeating the first run's flags is fine, so that one script can deploy and upgrade. */
function refuseMove(place: Place, { bindings }: Deployed): void {
  for (const [flag, variable] of SECRETS) {
    const asked = place[flag];
    const fixed = bindings.get(variable)?.text ?? bindings.get(RECORD)?.text;
    if (asked === undefined || fixed?.split(",").includes(asked)) continue;
    fail(
      `The deployment's location cannot be changed${fixed ? ` (${fixed})` : ""}: Durable Objects cannot move, and another ` +
        `jurisdiction would make the existing data inaccessible.\nRemove --${flag}, or create a new deployment with another --name.`,
    );
  }
}

async function askForPlace({ ask, warn }: Ports): Promise<Place> {
  if (ask === undefined) {
    failUsage(
      "The first deployment needs a location or jurisdiction, which cannot be changed later. Use one of:\n" +
        `  --location ${LOCATIONS.join("|")}\n  --jurisdiction ${JURISDICTIONS.join("|")}`,
    );
  }
  const menu = alignColumns([
    ...LOCATIONS.map((code) => [
      `  ${code}`,
      `in or near ${NAMES[code]}${UNSERVED.includes(code) ? `; ${ELSEWHERE}` : ""}`,
    ]),
    ...JURISDICTIONS.map((code) => [`  ${code}`, `never outside ${NAMES[code]}`]),
  ]);
  warn(
    "Where should the control plane run? Choose a location near your machines; it cannot be changed later.",
  );
  warn(menu.join("\n"));
  for (;;) {
    const answer = (await ask("Location: "))?.trim().toLowerCase() ?? fail("Nothing was deployed.");
    if (LOCATIONS.includes(answer)) return { location: answer };
    if (JURISDICTIONS.includes(answer)) return { jurisdiction: answer };
    warn("Enter one of the codes in the first column.");
  }
}
