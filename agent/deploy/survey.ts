/** Reads what the account holds, and refuses a Worker that this checkout must not replace. */
import { rootSecretNames } from "../../worker/protocol/deployment.ts";
import { fail } from "../cli/toolkit/command.ts";
import type { Options } from "./options.ts";
import { type Account, ifMissing } from "./platform.ts";
import type { Configuration } from "./ports.ts";

export interface Wanted {
  /** The Worker's name. */
  readonly name: string;
  readonly options: Options;
  readonly configuration: Configuration;
  /** Present in Workers Builds. `worker` is the name of the Worker that the build belongs to. */
  readonly build: { readonly worker: string | undefined } | undefined;
}

export interface Survey extends Wanted {
  /** The account's name below workers.dev. A new account has none. */
  readonly subdomain: string | undefined;
  /** The custom domains of all Workers; `service` is the Worker's name. */
  readonly domains: readonly { readonly hostname: string; readonly service: string }[];
  /** Undefined before the first deployment. */
  readonly deployed: Deployed | undefined;
  /** The bindings of the Worker that Cloudflare has created for a first build. */
  readonly placeholder?: Deployed["bindings"];
}

export interface Deployed {
  readonly bindings: ReadonlyMap<string, Binding>;
  /** Their names, newest first. */
  readonly rootSecrets: readonly string[];
  readonly hasWorkersDev: boolean;
}

export interface Binding {
  readonly name: string;
  readonly type: string;
  /** The value of a variable. A secret's cannot be read. */
  readonly text?: string;
  readonly class_name?: string;
  readonly bucket_name?: string;
  readonly jurisdiction?: string;
}

export async function surveyAccount(account: Account, wanted: Wanted): Promise<Survey> {
  const [own, domains, worker] = await Promise.all([
    account.call<{ subdomain: string }>("GET", "/subdomain").catch(ifMissing),
    account.call<Survey["domains"]>("GET", "/domains"),
    readWorker(account, wanted),
  ]);
  return { ...wanted, subdomain: own?.subdomain, domains, ...worker };
}

/** Undefined if there is no such Worker. */
export async function readBindings(
  account: Account,
  name: string,
): Promise<Deployed["bindings"] | undefined> {
  const settings = await account
    .call<{ bindings?: Binding[] }>("GET", `/scripts/${name}/settings`)
    .catch(ifMissing);
  return settings && new Map(settings.bindings?.map((binding) => [binding.name, binding]));
}

/** The command line that repeats this run's Worker, with other flags. */
export function deployCommand({ options }: Wanted, flags: string): string {
  return `npm run deploy -- ${options.name ? `--name ${options.name} ` : ""}${flags}`;
}

async function readWorker(
  account: Account,
  { name, configuration, build }: Wanted,
): Promise<Pick<Survey, "deployed" | "placeholder">> {
  const bindings = await readBindings(account, name);
  if (bindings === undefined) return { deployed: undefined };
  if (build && [...bindings.values()].every(({ type }) => type.endsWith("_text")))
    return { deployed: undefined, placeholder: bindings };
  if (bindings.get("MASTER")?.class_name !== "MasterObject") {
    fail(`The account has a Worker '${name}' that is not Rimrock. Choose another --name.`);
  }
  const [scripts, workersDev] = await Promise.all([
    account.call<{ id: string; migration_tag?: string }[]>("GET", "/scripts"),
    account.call<{ enabled: boolean }>("GET", `/scripts/${name}/subdomain`),
  ]);
  const tag = scripts.find(({ id }) => id === name)?.migration_tag;
  if (tag && !configuration.migrationTags.includes(tag)) {
    fail(
      `The deployed Worker '${name}' is newer than this checkout, which lacks its migration '${tag}'. Update the checkout, and deploy again.`,
    );
  }
  const rootSecrets = rootSecretNames([...bindings.keys()]);
  return { deployed: { bindings, rootSecrets, hasWorkersDev: workersDev.enabled } };
}
