/**
 * HTTPS for short commands, for which parsing all trusted authorities would be the largest cost.
 * It tries the likely ones first, and connects again with all of them if those do not suffice.
 *
 * 1. A request gets its connection only after that is settled, so it is never sent twice.
 * 2. Only a handshake with all authorities reports a certificate as untrusted.
 */
import { Agent } from "node:https";
import type { Duplex } from "node:stream";
import type { SecureContext, TLSSocket } from "node:tls";
import { likelyAuthorities, trustedAuthorities } from "./authorities.ts";
import { allowHandshakeBytes } from "./new-connection.ts";
import type { ConnectOptions } from "./send.ts";

export class DirectHttpsAgent extends Agent {
  readonly #certificates: string | undefined;
  /** Undefined after a server has needed more. */
  #likely: SecureContext | undefined;
  #all: SecureContext | undefined;

  /** `certificates`: PEM, trusted in addition to the public authorities and the host's. */
  constructor(certificates: string | undefined) {
    super({ keepAlive: true });
    this.#certificates = certificates;
    this.#likely = likelyAuthorities(certificates);
  }

  override createConnection(
    options: ConnectOptions,
    callback: (cause: Error | null, stream: Duplex) => void,
  ): Duplex | undefined {
    if (this.#likely === undefined) return this.#connectWithAll(options);
    const socket = this.#connect(options, this.#likely);
    // Until the request has the socket, aborting the request does not close it.
    const { connectSignal: signal } = options;
    const abort = (): void => void socket.destroy(signal?.reason);
    const settle = (cause?: Error): void => {
      signal?.removeEventListener("abort", abort);
      socket.off("error", settle);
      if (cause !== undefined && socket.authorizationError) {
        this.#likely = undefined;
        callback(null, this.#connectWithAll(options));
      } else callback(cause ?? null, allowHandshakeBytes(socket));
    };
    signal?.addEventListener("abort", abort);
    socket.once("secureConnect", settle).once("error", settle);
    return undefined;
  }

  #connectWithAll(options: ConnectOptions): TLSSocket {
    this.#all ??= trustedAuthorities(this.#certificates);
    return this.#connect(options, this.#all);
  }

  #connect(options: ConnectOptions, secureContext: SecureContext): TLSSocket {
    // The HTTPS agent passes its options on to `tls.connect`, and returns that socket.
    return super.createConnection(Object.assign({}, options, { secureContext })) as TLSSocket;
  }
}
