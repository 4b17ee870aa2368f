/** `accept`: the Accept-Encoding header, in which `q=0` refuses an encoding. */
export function acceptsGzip(accept: string | readonly string[] | undefined): boolean {
  return String(accept ?? "")
    .split(",")
    .some((item) => {
      const [name = "", ...parameters] = item.split(";").map((part) => part.trim().toLowerCase());
      const refused = parameters.some((parameter) => /^q=0(\.0*)?$/.test(parameter));
      return name === "gzip" && !refused;
    });
}

/** Mesos gzips plain bodies of this size or more. */
export const GZIP_LEAST_BYTES = 1_024;
