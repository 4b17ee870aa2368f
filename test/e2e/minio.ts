/** A bucket in MinIO, which checks signatures. */
import { AwsClient } from "aws4fetch";
import { freePort, newFolder, startProcess, textOf, until } from "./harness.ts";

export const [keyId, secret] = ["rimrock", "not/for+agents"];

/** Returns the bucket's URL. */
export async function startBucket(): Promise<string> {
  const address = `127.0.0.1:${await freePort()}`;
  const env = {
    HOME: newFolder(),
    MINIO_ROOT_USER: keyId,
    MINIO_ROOT_PASSWORD: secret,
    MINIO_UPDATE: "off",
    MINIO_BROWSER: "off",
    MINIO_CALLHOME_ENABLE: "off",
  };
  const server = startProcess("minio", ["server", "--quiet", "--address", address, newFolder()], {
    env,
  });
  const url = `http://${address}/logs`;
  const client = new AwsClient({
    accessKeyId: keyId,
    secretAccessKey: secret,
    service: "s3",
    retries: 0,
  });
  const create = () =>
    client.fetch(url, { method: "PUT" }).then(
      ({ ok }) => ok,
      () => false,
    );
  await until(create, { what: () => `MinIO serves: ${textOf(server)}`, withinMs: 90_000 });
  return url;
}
