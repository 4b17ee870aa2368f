/** `npm run deploy`: looks at the account, plans the steps, then runs or only shows them. */
import { CommandExit, EXIT_FAILED, fail } from "../cli/toolkit/command.ts";
import { checkDomains, newDomains } from "./addresses.ts";
import { HELP, type Options, parseOptions } from "./options.ts";
import { deploymentSteps } from "./plan.ts";
import { HOW_TO_LOG_IN, messageOf, openAccount } from "./platform.ts";
import type { Ports } from "./ports.ts";
import { retirementSteps } from "./root-secrets.ts";
import { type Survey, surveyAccount, type Wanted } from "./survey.ts";
import { buildOf } from "./workers-builds.ts";

/** Returns the exit code: 0 done, 1 failed, 2 wrong usage. */
export async function runDeploy(args: readonly string[], ports: Ports): Promise<number> {
  try {
    const options = parseOptions(args, ports.environment);
    if (options.help) ports.say(HELP);
    else await deploy(options, ports);
    return 0;
  } catch (error) {
    ports.warn(`deploy: ${messageOf(error)}`);
    return error instanceof CommandExit ? error.exitCode : EXIT_FAILED;
  }
}

async function deploy(options: Options, ports: Ports): Promise<void> {
  const { wrangler, say } = ports;
  const configuration = wrangler.configuration();
  const build = buildOf(options, ports.environment);
  const name = options.name ?? build?.worker ?? configuration.name;
  const wanted = { name, options, configuration, build };
  const login = await wrangler.login();
  const account = login && (await openAccount(ports, login, configuration.accountId));
  if (account) say(`Cloudflare account ${account.id}`);
  const survey = account ? await surveyAccount(account, wanted) : withoutLogin(wanted, ports);
  const steps = await (options["retire-secret"] ? retirementSteps : deploymentSteps)(survey, ports);
  // This call needs the Worker, so a first deployment makes it only after the upload.
  if (account && survey.deployed && newDomains(survey).length > 0)
    await checkDomains(account, survey);
  for (const [at, step] of steps.entries()) {
    if (account && !options["dry-run"]) {
      say(`Step ${at + 1} of ${steps.length}: ${step.what}`);
      await step.run(account);
    } else {
      say(`Would ${step.what}`);
      await step.rehearse?.();
    }
  }
  if (options["dry-run"]) say("This was a dry run: nothing was changed.");
  else if (options["retire-secret"]) say("Only the newest root secret is valid now.");
}

function withoutLogin(wanted: Wanted, { warn }: Ports): Survey {
  const { options } = wanted;
  const problem = `You are not logged in to Cloudflare. ${HOW_TO_LOG_IN}`;
  if (!options["dry-run"] || options["rotate-secret"] || options["retire-secret"]) fail(problem);
  warn(`${problem}\nShowing the steps for an account without an existing deployment.`);
  return {
    ...wanted,
    subdomain: options.subdomain ? undefined : "YOUR-SUBDOMAIN",
    domains: [],
    deployed: undefined,
  };
}
