/** The cluster's access lists, in Mesos' JSON. */

import { type Answer, answerOf, messageAnswer } from "../../api/answer.ts";
import { ACLS_LENGTH_MAX } from "../../api/rights/acl-json.ts";
import { defined } from "../../std/assert.ts";
import { byMethod, type EdgeContext, readJson, readText } from "../context.ts";
import { changeRimrock, readRimrock } from "./master-api.ts";

export const aclRoutes = {
  "/acls/check/*": byMethod({ POST: postQuestion }),
  "/acls/*": byMethod({ GET: getFile, PUT: putFile }),
};

async function getFile(context: EdgeContext): Promise<Answer> {
  const read = await readRimrock(context, { type: "GET_ACLS" });
  if (!read.ok) return read.error;
  return answerOf("application/json", defined(read.value.acls, "GET_ACLS is answered").json);
}

async function putFile(context: EdgeContext): Promise<Answer> {
  const text = await readText(context);
  if (!text.ok) return text.error;
  // One character too many suffices for the master's refusal.
  const json = text.value.replace(/^\uFEFF/, "").slice(0, ACLS_LENGTH_MAX + 1);
  return changeRimrock(context, { type: "SET_ACLS", set_acls: { json } });
}

async function postQuestion(context: EdgeContext): Promise<Answer> {
  const asked = await readJson(context, "rimrock.operator.AccessQuestion");
  if (!asked.ok) return asked.error;
  const read = await readRimrock(context, { type: "CHECK_ACCESS", check_access: asked.value });
  if (!read.ok) return read.error;
  const answer = defined(read.value.access, "CHECK_ACCESS is answered");
  return messageAnswer("rimrock.operator.AccessAnswer", answer);
}
