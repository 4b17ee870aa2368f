/** The fields of the block `rimrock` that concern the private network. */

export interface NetworkOptions {
  /** More names for the service within its project, on the private network. Default: none. */
  readonly aliases?: readonly string[] | undefined;
  /**
   * Fixed ports that lead to a service on the private network. They open on its own machine and on
   * those with a router. Default: none.
   */
  readonly publish?: readonly PublishedPort[] | undefined;
}

export interface PublishedPort {
  /** The port on the machines. Required. */
  readonly port: number;
  /**
   * The port that the program listens on. `ports` must list it, with `hostPort: 0` unless the
   * service has `segments`. Required.
   */
  readonly containerPort: number;
  /**
   * With `segments`: opens it only on this address, and only on the service's own machine. Default:
   * all addresses.
   */
  readonly hostIp?: string | undefined;
  /** Default: `tcp`. */
  readonly protocol: "tcp" | "udp";
}
