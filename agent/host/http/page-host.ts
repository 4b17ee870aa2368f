/**
 * Finds the browser page that made a request. Browsers reveal it in one of three headers: for a
 * script loaded from a plain http host, only `Referer` does.
 */
import type { IncomingMessage } from "node:http";

/**
 * The page's host and port, in lower case; empty if the page hides its origin. Undefined if the
 * headers show no page, or a page of the same origin.
 */
export function pageHost({
  headers,
  url = "",
}: Pick<IncomingMessage, "headers" | "url">): string | undefined {
  const { origin, referer } = headers;
  // A local file, or a page that hides its origin, sends `null` instead of a URL.
  if (origin !== undefined) return hostIn(origin) ?? "";
  if (headers["sec-fetch-site"] !== undefined) return undefined;
  if (referer !== undefined) return hostIn(referer) ?? "";
  // A foreign page can read only a script with a callback, and it can suppress its own address. A
  // URL that a person opens asks for HTML.
  const isBrowser = headers["user-agent"]?.startsWith("Mozilla/") === true;
  const isOpened = headers.accept?.includes("text/html") === true;
  const hasCallback = () => new URLSearchParams(url.slice(url.indexOf("?") + 1)).has("jsonp");
  return isBrowser && !isOpened && hasCallback() ? "" : undefined;
}

function hostIn(address: string): string | undefined {
  return /^https?:\/\/([^/?#]+)/i.exec(address)?.[1]?.toLowerCase();
}
