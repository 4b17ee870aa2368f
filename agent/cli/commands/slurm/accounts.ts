/**
 * `sacctmgr`: the caller's roles as accounts. A caller who may use any role has no
 * lines, and Snakemake then accepts any account.
 */

import { userInfo } from "node:os";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { accountingFormat, type Format, fieldNamed, fieldsOf, tableLines } from "./columns.ts";
import { DEFAULT_QOS } from "./jobs.ts";
import { CLUSTER_NAME, printLines, type Tool } from "./tool.ts";
import { splitList } from "./values.ts";

interface Entry {
  readonly name: string;
  readonly account?: string;
}

/** Rimrock has none of these limits, and keeps weights and usage for roles in other commands. */
const EMPTY = `Partition Share|FairShare@9 Priority GrpJobs@7 GrpTRES@13 GrpSubmit|GrpSubmitJobs@9
  GrpWall@11 GrpTRESMins@13 GrpTRESRunMin|GrpTRESRunMins@13 GrpCPUs@8 GrpNodes@8 GrpMem@7 MaxJobs@7
  MaxTRES|MaxTRESPerJob@13 MaxTRESPerNode@14 MaxSubmit|MaxSubmitJobs@9 MaxNodes@8 MaxCPUs@8
  MaxWall|MaxWallDurationPerJob@11 MaxTRESMins|MaxTRESMinsPerJob@13 MaxCPUMins@11 MinTRES@13
  MaxTRESPU|MaxTRESPerUser@13 MaxJobsPU|MaxJobsPerUser@9 MaxSubmitPU|MaxSubmitJobsPerUser@11
  MaxTRESPA|MaxTRESPerAccount@13 MaxJobsPA|MaxJobsPerAccount@9 MaxSubmitPA|MaxSubmitJobsPerAccount@11
  Def_QOS|DefaultQOS@9 Def_WCKey|DefaultWCKey Descr|Description@20 Org|Organization@20 GraceTime
  Preempt PreemptExemptTime@19 PreemptMode@11 Flags@40 UsageThres UsageFactor@11 ControlHost@15
  ControlPort@12 RPC@5 ID@6 Par_Name|ParentName Par_ID|ParentID Coord_Accounts|Coordinators@20`;
/** The default fields of what `sacctmgr list` accepts. The last ones never have entries. */
const ENTITIES = {
  users: "User DefaultAccount Admin",
  accounts: "Account Descr Org",
  associations: `Cluster Account User Partition Share Priority GrpJobs GrpTRES GrpSubmit GrpWall
    GrpTRESMins MaxJobs MaxTRES MaxTRESPerNode MaxSubmit MaxWall MaxTRESMins QOS DefaultQOS GrpTRESRunMin`,
  qos: `Name Priority GraceTime Preempt PreemptExemptTime PreemptMode Flags UsageThres UsageFactor
    GrpTRES GrpTRESMins GrpTRESRunMin GrpJobs GrpSubmit GrpWall MaxTRES MaxTRESPerNode MaxTRESMins
    MaxWall MaxTRESPU MaxJobsPU MaxSubmitPU MaxTRESPA MaxJobsPA MaxSubmitPA MinTRES`,
  clusters: `Cluster ControlHost ControlPort RPC Share GrpJobs GrpTRES GrpSubmit MaxJobs MaxTRES
    MaxSubmit MaxWall QOS DefaultQOS`,
  ...{
    wckeys: "Name",
    reservations: "Name",
    resources: "Name",
    federations: "Name",
    problems: "Name",
  },
};

const WITH_ASSOCIATIONS = `Cluster Account Partition Share Priority MaxJobs MaxNodes MaxCPUs MaxSubmit
  MaxWall MaxCPUMins QOS DefaultQOS`;

export const sacctmgr: Tool = {
  operands: "list user|account|association|qos|cluster [NAME] [FIELD=VALUE...] [format=FIELD,...]",
  syntax: {
    options:
      "noheader|n parsable|p parsable2|P associations|s immediate|i quiet|Q readonly|r verbose|v",
  },
  async run(line, context) {
    const [verb = "list", noun = "assoc", ...rest] = line.operands;
    const [entity, usual] =
      (/^(?:list|show)$/i.test(verb) ? Object.entries(ENTITIES) : []).find(([name]) =>
        name.startsWith(noun.toLowerCase()),
      ) ?? fail(`use ${this.operands}; to manage accounts, see "rimrock role --help"`);
    const conditions = rest
      .filter((word) => !/^(?:|where|tree|with\w+|wo[lp]\w+)$/i.test(word))
      .map((word) => (word.includes("=") ? word : `name=${word}`).split("="));
    const named = conditions.flatMap(([key = "", value = ""]) =>
      /^format$/i.test(key) ? splitList(value) : [],
    );
    const isByAccount = line.given.has("associations") || rest.some((it) => /^withassoc/i.test(it));
    const names =
      named.length > 0 ? named : splitList(`${usual} ${isByAccount ? WITH_ASSOCIATIONS : ""}`);
    const { roles = [] } = await context.operator.whoami();
    const { username } = userInfo();
    const associations = roles.map((account) => ({ name: username, account }));
    const entries: Readonly<Record<string, readonly Entry[]>> = {
      users:
        isByAccount || named.some((it) => /^acc/i.test(it))
          ? associations
          : associations.slice(0, 1),
      accounts: roles.map((account) => ({ name: account, account })),
      ...{ associations, qos: [{ name: DEFAULT_QOS }], clusters: [{ name: CLUSTER_NAME }] },
    };
    const table = {
      "Name|Names": ({ name }: Entry) => name,
      "Account|Accounts": ({ account }: Entry) => account,
      "Def_Acct|DefaultAccount": roles.includes("*") ? "*" : (roles[0] ?? ""),
      ...{
        "User|Users": username,
        "Cluster|Clusters": CLUSTER_NAME,
        "QOS|QosLevel@20": DEFAULT_QOS,
      },
      ...{ "Admin|AdminLevel@9": "None", [EMPTY]: "" },
    };
    const fields = fieldsOf<Entry>(table, "");
    const tests = conditions.filter(([key = ""]) => !/^format$/i.test(key));
    const rows = (entries[entity] ?? []).filter((entry) =>
      tests.every(([key = "", value = ""]) =>
        splitList(value).includes(fieldNamed(fields, key).value(entry)),
      ),
    );
    return printEntries(context, line, accountingFormat(fields, names, line), rows);
  },
};

/** A plain list of accounts is not padded, because a role's name may exceed the column. */
export function printEntries<E extends Entry>(
  context: CommandContext,
  line: Line,
  format: Format<E>,
  rows: readonly E[],
): number {
  const isPlain =
    format.fields.map(({ names }) => names[0]).join() === "Account" && !line.given.has("parsable");
  const plain = { ...format, header: ["Account"], line: ({ account = "" }: Entry) => account };
  return printLines(context, tableLines(line, isPlain ? plain : format, rows));
}
