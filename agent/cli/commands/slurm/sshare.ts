/**
 * `sshare`: roles as accounts, with their people. Usage is the past use if there is a half-life,
 * and the present use otherwise. `RawUsage` is in CPUs, where Slurm has CPU seconds.
 */

import { userInfo } from "node:os";
import type { RunPerson } from "../../../../worker/protocol/runs.ts";
import type * as master from "../../../../worker/protocol/v1/master.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { printEntries } from "./accounts.ts";
import { accountingFormat, fieldLines, fieldsOf } from "./columns.ts";
import { CLUSTER_NAME, printLines, type Tool } from "./tool.ts";
import { splitList } from "./values.ts";

type Role = NonNullable<master.ResponseGetRoles["roles"]>[number];

/** `shares` and `usage` are parts of the cluster for an account, and of the account for a user. */
interface Entry {
  readonly account: string;
  /** Empty on the account's own line. */
  readonly name: string;
  readonly weight?: number;
  readonly shares?: number;
  readonly usage?: number;
  readonly cpus?: number;
}

const decimal = (value: number | undefined): string =>
  value === undefined || Number.isNaN(value) ? "" : value === Infinity ? "inf" : value.toFixed(6);

const FIELDS = fieldsOf<Entry>(
  {
    "Account@-20": ({ account }: Entry) => account,
    ...{ User: ({ name }: Entry) => name, Cluster: CLUSTER_NAME },
    RawShares: ({ weight }: Entry) => `${weight ?? ""}`,
    "NormShares@11": ({ shares }: Entry) => decimal(shares),
    "RawUsage@11": ({ cpus }: Entry) => (cpus === undefined ? "" : `${Math.round(cpus)}`),
    "NormUsage@11 EffectvUsage@13": ({ usage }: Entry) => decimal(usage),
    // The formula of Slurm's classic algorithm: 0.5 for one who has used exactly their share.
    FairShare: ({ usage = NaN, shares = NaN }: Entry) => decimal(2 ** (-usage / shares)),
    LevelFS: ({ usage = NaN, shares = NaN }: Entry) => decimal(shares / usage),
    "ID@6 GrpTRESMins@30 GrpTRESRaw@30 TRESRunMins@30 Partition@12": "",
  },
  "",
);

export const sshare: Tool = {
  operands: "",
  syntax: {
    options: `accounts|A= users|u= all|a Users|U partition|m format|o= helpformat|e long|l noheader|n
      parsable|p parsable2|P clusters|M= verbose|v`,
  },
  async run(line, context) {
    const { given, items } = line;
    const { operator } = context;
    if (given.has("helpformat")) return printLines(context, fieldLines(FIELDS));
    const usual = given.has("long")
      ? "RawUsage NormUsage EffectvUsage FairShare LevelFS GrpTRESMins TRESRunMins"
      : "RawUsage EffectvUsage FairShare";
    const partition = given.has("partition") ? "Partition" : "";
    const names =
      items("format") ?? splitList(`Account User ${partition} RawShares NormShares ${usual}`);
    const format = accountingFormat(FIELDS, names, line);
    const { roles: own = [] } = await operator.whoami();
    const { username } = userInfo();
    // Snakemake accepts only the accounts that this lists for the user, unless it lists none.
    if (given.has("Users") && own.length === 0 && !given.has("all"))
      return printEntries(context, line, format, []);
    const [{ get_roles }, { people }] = await Promise.all([
      operator.ask({ type: "GET_ROLES" }).catch(orIfRefused({ get_roles: undefined })),
      operator.runs.people().catch(orIfRefused({ people: [] })),
    ]);
    const roles = get_roles?.roles ?? [];
    const users = items("users") ?? (given.has("all") ? undefined : [username]);
    const accounts = new Set([
      ...own,
      ...[...roles.map((it) => it.name), ...people.map((it) => it.role)].sort(),
    ]);
    const rows = [...accounts]
      .filter((account) => items("accounts")?.includes(account) ?? true)
      .flatMap((account) => {
        const members = userEntries(people.filter(({ role }) => role === account));
        if (own.includes(account) && !members.some(({ name }) => name === username))
          members.push({ account, name: username });
        const shown = members.filter(({ name }) => users?.includes(name) ?? true);
        return given.has("Users") ? shown : [accountEntry(account, roles, people), ...shown];
      });
    return printEntries(context, line, format, rows);
  },
};

/** Release 0.2.0 lists no people, and a token may be allowed nothing but to submit. */
function orIfRefused<T>(empty: T): (error: unknown) => T {
  return (error) => {
    if (SchedulerError.is(error) && (error.status === 403 || error.status === 404)) return empty;
    throw error;
  };
}

const usageOf = ({ pastUse, use }: RunPerson): number => pastUse ?? use;

function accountEntry(
  account: string,
  roles: readonly Role[],
  people: readonly RunPerson[],
): Entry {
  const { weight = 1, rimrock } = roles.find(({ name }) => name === account) ?? {};
  const own = people.filter(({ role }) => `${role}/`.startsWith(`${account}/`));
  return {
    ...{ account, name: "", weight, shares: rimrock?.due_share },
    usage: rimrock && (rimrock.past_share ?? rimrock.share * weight),
    cpus: own.reduce((sum, person) => sum + usageOf(person), 0),
  };
}

function userEntries(people: readonly RunPerson[]): Entry[] {
  const whole = people.reduce((sum, person) => sum + usageOf(person), 0);
  return people.map((person) => ({
    account: person.role,
    name: person.user ?? person.owner ?? "-",
    weight: 1,
    shares: 1 / people.length,
    usage: whole && usageOf(person) / whole,
    cpus: usageOf(person),
  }));
}
