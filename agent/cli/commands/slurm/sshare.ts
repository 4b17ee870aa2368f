/**
 * `sshare`: roles as accounts, with their people. Usage is the past use if there is a half-life,
 * and the present use otherwise. `RawUsage` is the allocated CPU seconds of `rimrock usage`.
 */

import { userInfo } from "node:os";
import type { UsageGroup } from "../../../../worker/protocol/records/usage.ts";
import { USAGE_PAGE_MAX } from "../../../../worker/protocol/records/usage-report.ts";
import type { RunPerson } from "../../../../worker/protocol/runs/runs.ts";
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
  readonly cpuSeconds?: number;
}

const decimal = (value: number | undefined): string =>
  value === undefined || Number.isNaN(value) ? "" : value === Infinity ? "inf" : value.toFixed(6);

const FIELDS = fieldsOf<Entry>(
  {
    "Account@-20": ({ account }: Entry) => account,
    ...{ User: ({ name }: Entry) => name, Cluster: CLUSTER_NAME },
    RawShares: ({ weight }: Entry) => `${weight ?? ""}`,
    "NormShares@11": ({ shares }: Entry) => decimal(shares),
    "RawUsage@11": ({ cpuSeconds }: Entry) => cpuSeconds?.toFixed(0) ?? "",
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
    const [{ get_roles }, { people }, { usage }] = await Promise.all([
      operator.ask({ type: "GET_ROLES" }).catch(orIfRefused({ get_roles: undefined })),
      operator.runs.people().catch(orIfRefused({ people: [] })),
      operator.records
        .usage({ by: ["role", "user"], limit: USAGE_PAGE_MAX })
        // Tools check their accounts with this command, also while the history database is down.
        .catch((error: unknown) => {
          if (!SchedulerError.is(error)) throw error;
          return { usage: undefined };
        }),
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
        const members = userEntries(
          people.filter(({ role }) => role === account),
          usage,
        );
        if (own.includes(account) && !members.some(({ name }) => name === username))
          members.push({ account, name: username });
        const shown = members.filter(({ name }) => users?.includes(name) ?? true);
        return given.has("Users") ? shown : [accountEntry(account, roles, usage), ...shown];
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

/** Undefined: the usage cannot be read. */
type Usage = readonly UsageGroup[] | undefined;

function cpuSecondsOf(usage: Usage, counts: (group: UsageGroup) => boolean): number | undefined {
  return usage?.filter(counts).reduce((sum, { allocated }) => sum + (allocated.cpus ?? 0), 0);
}

function accountEntry(account: string, roles: readonly Role[], usage: Usage): Entry {
  const { weight = 1, rimrock } = roles.find(({ name }) => name === account) ?? {};
  return {
    ...{ account, name: "", weight, shares: rimrock?.due_share },
    // An older master lacks `used_share`.
    usage: rimrock && (rimrock.past_share ?? rimrock.used_share ?? rimrock.share * weight),
    cpuSeconds: cpuSecondsOf(usage, ({ role }) => `${role}/`.startsWith(`${account}/`)),
  };
}

function userEntries(people: readonly RunPerson[], usage: Usage): Entry[] {
  const partOf = ({ pastUse, use }: RunPerson, among: readonly RunPerson[]): number | undefined => {
    const whole = among.reduce((sum, it) => sum + (it.pastUse ?? it.use), 0);
    return whole > 0 ? (pastUse ?? use) / whole : undefined;
  };
  return people.map((person) => {
    const { role, owner } = person;
    // Usage is recorded by owner, so the Unix users of one owner divide it by their use.
    const peers = people.filter((it) => it.owner === owner);
    const seconds = cpuSecondsOf(usage, (it) => it.role === role && it.user === (owner ?? it.user));
    return {
      ...{ account: role, name: person.user ?? owner ?? "-", weight: 1, shares: 1 / people.length },
      usage: partOf(person, people) ?? 0,
      cpuSeconds: seconds && seconds * (partOf(person, peers) ?? 1 / peers.length),
    };
  });
}
