// The paths of the server on which a node shares its images. `agent/image/peers/protocol.ts` describes the requests.

export const BLOBS = '/v1/blobs/';
export const DOCUMENTS = '/v1/documents/';
export const NAMES = '/v1/names/';
export const SIGNATURES = '/v1/signatures/';
/** The encrypted archive of shipped files. It needs no ticket, because only the nodes of its tasks receive the key. */
export const SHIPPED = '/shipped/';
/** The Debian package of a cluster upgrade. It needs no ticket, because every node installs it. */
export const PACKAGES = '/packages/';
/** A base64-encoded ImageTicket, which a manager issues to authorize a node to read one image. */
export const TICKET_HEADER = 'x-shoal-ticket';
/** The prefix of the hidden name that keeps an image while a service needs it. */
export const HOLD = 'service@';
