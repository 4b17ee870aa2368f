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
  /** The port that the program listens on, which `ports` lists with `hostPort: 0`. Required. */
  readonly containerPort: number;
  /** Default: `tcp`. */
  readonly protocol: "tcp" | "udp";
}
