/** The cluster's access lists, in Mesos' JSON. */

import { answerOf } from "../../api/answer.ts";
import { ACLS_LENGTH_MAX } from "../../api/rights/acl-json.ts";
import type { AclDocument } from "../../protocol/http/access.ts";
import { defined } from "../../std/assert.ts";
import { readText } from "../context.ts";
import { encodedAs, type Handlers, withBody } from "../handler.ts";
import { changeRimrock, readRimrock, replyToRead } from "./master-api.ts";

export const aclRoutes = {
  "GET /acls": async (context) => {
    const read = await readRimrock(context, { type: "GET_ACLS" });
    if (!read.ok) return read.error;
    const { json } = defined(read.value.acls, "GET_ACLS is answered");
    return encodedAs<AclDocument>(answerOf("application/json", json));
  },
  "PUT /acls": async (context) => {
    const text = await readText(context);
    if (!text.ok) return text.error;
    // One character too many suffices for the master's refusal.
    const json = text.value.replace(/^\uFEFF/, "").slice(0, ACLS_LENGTH_MAX + 1);
    return changeRimrock(context, { type: "SET_ACLS", set_acls: { json } });
  },
  "POST /acls/check": withBody((context, check_access) =>
    replyToRead(context, { type: "CHECK_ACCESS", check_access }, ({ access }) => access),
  ),
} satisfies Partial<Handlers>;
