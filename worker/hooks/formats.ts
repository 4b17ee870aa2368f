/** The body of a webhook's request, for each kind of receiver. */
import type { HookFormat } from "../protocol/records/hooks.ts";
import { cutText } from "../std/cut-text.ts";
import type { Delivery } from "./message.ts";
import { pagerDutyEvent } from "./pagerduty.ts";

/** Slack splits a longer text into several messages, and Discord rejects it. */
const LENGTH_MAX = { slack: 4_000, discord: 2_000 };
const SUPPRESS_EMBEDS = 1 << 2;

export const bodies: { readonly [F in HookFormat]: (delivery: Delivery) => object } = {
  json: ({ message, clusterId }) => ({
    ...message,
    text: slackText(message.text),
    cluster: clusterId,
  }),
  slack: ({ message }) => ({
    text: escapedWithin(LENGTH_MAX.slack, slackText, message.text),
    mrkdwn: false,
    unfurl_links: false,
    unfurl_media: false,
  }),
  discord: ({ message }) => ({
    content: escapedWithin(LENGTH_MAX.discord, discordText, message.text),
    allowed_mentions: { parse: [] },
    flags: SUPPRESS_EMBEDS,
  }),
  pagerduty: pagerDutyEvent,
};

/** A task's name must not notify a channel or disguise a link. A zero-width space breaks both. */
function slackText(text: string): string {
  return text
    .replace(/\B@|\](?=\()/g, "$&\u200b")
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;");
}

/** `allowed_mentions` stops notifications; this keeps Markdown and mentions from being rendered. */
function discordText(text: string): string {
  return text.replace(/[\\*_~`|<>[\]#]/g, "\\$&").replaceAll("@", "@\u200b");
}

/** Cuts the text before escaping it, so that no escape is cut in half. */
function escapedWithin(most: number, escaped: (text: string) => string, text: string): string {
  for (let length = Math.min(most, text.length); ;) {
    const result = escaped(cutText(text, length));
    if (result.length <= most) return result;
    length = Math.floor((length * most) / result.length);
  }
}
