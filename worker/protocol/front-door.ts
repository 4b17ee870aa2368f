/** What the local front door and the Worker say to each other. */

/** Carries the front door's key. Without it the paths below do not exist. */
export const DOOR_KEY_HEADER = "Rimrock-Front-Door";

/** Carries the same key on a client's request, to show that the local proxy has checked it. */
export const PROXIED_HEADER = "Rimrock-Proxied";

/** Marks a batch that the local proxy has made from separate requests. */
export const MERGED_HEADER = "Rimrock-Merged";

/** `https` if the client reached a trusted proxy over TLS. It counts only with `PROXIED_HEADER`. */
export const SCHEME_HEADER = "Rimrock-Scheme";

export const HANG_UP_PATH = "/front-door/v1/hang-up";

/** Names one attempt to send a request. No name is used twice. */
export const TICKET_HEADER = "Rimrock-Ticket";

/**
 * Answers `true` if the request with the ticket `?lost=` certainly never reached the Worker.
 * `?witness=` is the ticket of a request that was answered before that one was sent.
 */
export const UNSEEN_PATH = "/front-door/v1/unseen";
