/** Signs in, and leaves the URL as it is. */
import { useState } from "hono/jsx/dom";
import { pathOf } from "../../sdk/paths.ts";
import { get } from "../client/api.ts";
import { HOME, PREFIX } from "../client/links.ts";
import { errorOf, useRead } from "../client/read.ts";
import { signIn, signOut } from "../client/session.ts";
import { Command } from "../parts/copy.tsx";
import { Field } from "../parts/field.tsx";
import { Logo } from "./logo.tsx";

export function SignIn({ why }: { readonly why: string | undefined }) {
  const { issuers = [] } = useRead(() => get("GET /session", {})).data ?? {};
  const [secret, setSecret] = useState("");
  const [principal, setPrincipal] = useState("");
  const [problem, setProblem] = useState(why);
  const report = (thrown: unknown): void => setProblem(errorOf(thrown).message);
  const submit = (event: Event): void => {
    event.preventDefault();
    const pair = String.fromCharCode(...new TextEncoder().encode(`${principal}:${secret}`));
    signIn({
      Authorization: principal ? `Basic ${btoa(pair)}` : `Bearer ${encodeURI(secret.trim())}`,
    }).catch(report);
  };
  const to = location.pathname.slice(HOME.length) + location.search;
  return (
    <main class="sign-in panel">
      <Logo />
      <h1>Sign in to Rimrock</h1>
      <p>
        To sign in with your CLI credentials, run <Command words={["ui"]} />
      </p>
      <div>
        {issuers.map((issuer) => (
          <p>
            <a
              href={PREFIX + pathOf("GET /session/begin", { issuer, to })}
            >{`Sign in with ${issuer}`}</a>
          </p>
        ))}
      </div>
      <form onSubmit={submit}>
        <Field label="Token or password" isSecret onText={setSecret} />
        <Field label="User (only for a password)" onText={setPrincipal} />
        <div role="alert">{problem && <p class="problem">{problem}</p>}</div>
        <div class="controls">
          <button type="submit" class="primary">
            Sign in
          </button>
          <button
            type="button"
            onClick={() =>
              signOut().then(() => setProblem("This cluster requires authentication."), report)
            }
          >
            Continue without signing in
          </button>
        </div>
      </form>
    </main>
  );
}
