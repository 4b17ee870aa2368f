import type { Plan, ServiceVersion } from "../../../../worker/protocol/services/answers.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import type { Columns } from "../../../../worker/sdk/views/view.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { lastOf } from "../../toolkit/lookup/names.ts";
import { serviceIn, serviceOperand } from "./operands.ts";

export const versionColumns: Columns<ServiceVersion> = {
  VERSION: ({ number }) => String(number ?? "-"),
  SAVED: ({ version }) => version,
  AUTHOR: ({ author = "-" }) => author,
  CHANGED: ({ changed }) => changed.join(", "),
};

export const versions = defineList({
  name: "service versions",
  changedBy: ["service"],
  summary: "List a service's versions with their numbers and authors",
  description: `Every change saves a new version, including scaling, restarting and rolling back. The newest
50 versions are listed, newest first, and their numbers never change. AUTHOR is the user or
program that made the change; it is "-" if the change was made without logging in.

To print a version, run "rimrock service show SERVICE --at NUMBER". To deploy it again, run
"rimrock service rollback SERVICE --to NUMBER". "rimrock service history" is an alias.`,
  operands: serviceOperand,
  examples: ["rimrock service versions web"],
  run: async (_values, context) => {
    const id = await serviceIn(context);
    return printListing(context, {
      items: await allPages<"versions", ServiceVersion>("versions", (page) =>
        context.operator.services.versions(id, page),
      ),
      columns: versionColumns,
      empty: "no version of this service is stored",
    });
  },
});

/** The line that names the versions which an accepted change has saved, or "". */
export function savedVersionsText({ services }: Plan): string {
  const saved = services.flatMap(({ id, version_number: number }) =>
    number === undefined ? [] : `${id} as version ${number}`,
  );
  return saved.length === 0 ? "" : `Saved ${lastOf(saved, 10)}.\n`;
}
