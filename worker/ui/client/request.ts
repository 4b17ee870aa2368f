/** One request to the control plane. The browser adds the session's cookie. */
import { codeOfStatus, SchedulerError } from "../../sdk/error.ts";

/** Rejects with a `SchedulerError` whose message is the API's own sentence. */
export async function request(url: string, init: RequestInit): Promise<Response> {
  const response = await fetch(url, { cache: "no-store", ...init }).catch((cause: unknown) => {
    throw new SchedulerError("UNAVAILABLE", "Cannot reach the master.", { cause });
  });
  const { ok, status } = response;
  if (ok) return response;
  const sentence = (await response.text().catch(() => "")).trim().slice(0, 1_000);
  throw new SchedulerError(
    codeOfStatus(status, sentence),
    sentence || `The master responded with HTTP ${status}.`,
    { status },
  );
}
