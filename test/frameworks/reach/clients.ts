/** Clients of the servers that a test has started on this machine. */
import { type RequestOptions, request } from "node:http";
import { text } from "node:stream/consumers";
import { startProcess, succeed } from "../../e2e/harness.ts";

export async function dig(port: number, question: string): Promise<readonly string[]> {
  const words = ["@127.0.0.1", "-p", String(port), ...question.split(" ")];
  return (await succeed(startProcess("dig", words))).out;
}

export type Question = RequestOptions & { readonly body?: string };

/** Like "200 hello", or the error. Never retries. */
export function ask(port: number, { body: sent, ...options }: Question = {}): Promise<string> {
  return new Promise<string>((resolve, reject) => {
    request({ host: "127.0.0.1", port, agent: false, ...options }, (response) => {
      text(response).then((body) => resolve(`${response.statusCode} ${body}`), reject);
    })
      .on("error", reject)
      .end(sent);
  }).catch(String);
}
