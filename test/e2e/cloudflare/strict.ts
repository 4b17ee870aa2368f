/** The control endpoint of a cluster that was started with `--strict`. */
import {
  STRICT_PATH,
  type StrictOrder,
  type StrictReport,
} from "../../../worker/protocol/cloudflare/strict.ts";

/** Applies the order, and returns the settings and the meter. */
export async function strictControl(url: string, order: StrictOrder = {}): Promise<StrictReport> {
  const response = await fetch(new URL(STRICT_PATH, url), {
    method: "POST",
    body: JSON.stringify(order),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${STRICT_PATH} answered ${response.status}: ${text}`);
  return JSON.parse(text);
}
