/** Parts of tasks that refer to secrets. */
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { type ImageRegistry, PASSWORD, USER } from "../../support/image-registry.ts";

export function reference(name: string, key?: string): mesos.Secret {
  return { type: "REFERENCE", reference: { name, key } };
}

/** A command that has the secret in `$S`. */
export function withVariable(value: string, secret: mesos.Secret): mesos.CommandInfo {
  return { value, environment: { variables: [{ name: "S", type: "SECRET", secret }] } };
}

export function secretVolumes(secret: mesos.Secret, ...paths: string[]): mesos.Volume[] {
  return paths.map((container_path) => ({
    container_path,
    mode: "RO",
    source: { type: "SECRET", secret },
  }));
}

/** A task that succeeds if it gets a private image, and `db` in a variable and two files. */
export function privateTask(
  registry: ImageRegistry,
  name: string,
  secrets: Map<string, Uint8Array | undefined>,
) {
  const auths = { [registry.host]: { username: USER, password: PASSWORD } };
  secrets.set("login", Buffer.from(JSON.stringify({ auths })));
  secrets.set("db", Buffer.from("swordfish"));
  const files = "$(cat /run/secrets/db $MESOS_SANDBOX/keys/db)";
  const docker = { name: `${registry.host}/${name}`, config: reference("login") };
  return {
    command: withVariable(`test -n "$S" && test "$S$S" = "${files}"`, reference("db")),
    container: {
      type: "MESOS",
      mesos: { image: { type: "DOCKER", docker } },
      volumes: secretVolumes(reference("db"), "/run/secrets/db", "keys/db"),
    },
  } as const;
}
