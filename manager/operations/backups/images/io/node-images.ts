import { isDigest, type StoredImage } from '../../../../../shared/backups/image-list.ts';
import type { Clock } from '../../../../../shared/clock.ts';
import { ImageTicket } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Node } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { readLimited, sendRequest } from '../../../../../shared/io/http-request.ts';
import { asString, jsonFields } from '../../../../../shared/json/fields.ts';
import { arrayOf, isString, objectWith } from '../../../../../shared/json/shape.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import { signImageTicket } from '../../../../../shared/pki/io/image-ticket.ts';
import {
  BLOBS,
  HOLD,
  NAMES,
  SHIPPED,
  SIGNATURES,
  TICKET_HEADER,
} from '../../../../../shared/rpc/image-protocol.ts';
import { connectToNode } from '../../../../../shared/rpc/io/node-connection.ts';
import { locationOf } from '../../../../../shared/volumes/node-report.ts';
import type { NodeImages } from '../types.ts';

/** The connection is idle while the store receives one part of an upload. */
const TIMEOUTS = { responseMs: 30_000, idleMs: 300_000 };
/** A ticket serves one request. The lifetime allows for a node whose clock is ahead. */
const TICKET_LIFETIME_MS = 4 * 3_600_000;
const MAX_RESPONSE_BYTES = 2 << 20;

const areSignatures = arrayOf(objectWith({ payload: isString, signature: isString }));

/** Returns a client for the protocol with which nodes share images. */
export function nodeImages(identity: IdentitySource, clock: Clock): NodeImages {
  const get = async (node: Node, path: string, signal: AbortSignal, more = {}) => {
    signal.throwIfAborted();
    const location = locationOf(node);
    const socket = await connectToNode(identity, location, signal, 'http/1.1');
    try {
      const { status, body } = await sendRequest({
        createConnection: () => socket,
        path,
        headers: { host: 'shoal', ...more },
        signal,
        timeouts: TIMEOUTS,
      });
      body.once('close', () => socket.destroy());
      if (status === 200) return body;
      const { message } = jsonFields((await readLimited(body, MAX_RESPONSE_BYTES)).toString());
      // The status 202 means that the node is still receiving the image.
      if (status === 404 || status === 202) return undefined;
      throw new Error(`node ${location.nodeName}: ${asString(message) || `status ${status}`}`);
    } catch (error) {
      socket.destroy();
      throw error;
    }
  };
  const getJson = async (node: Node, path: string, signal: AbortSignal) => {
    const body = await get(node, path, signal);
    return body && jsonFields((await readLimited(body, MAX_RESPONSE_BYTES)).toString());
  };
  return {
    async find(node, name, signal) {
      const named = (one: string) => getJson(node, NAMES + encodeURIComponent(one), signal);
      // The hold outlasts the tag, and also exists for an id. An image without a hold has only its plain name.
      const { digest, isPulled } = (await named(HOLD + name)) ?? (await named(name)) ?? {};
      return isDigest(digest)
        ? { digest: asString(digest), isPulled: isPulled === true }
        : undefined;
    },
    blob(node, image, digest, signal) {
      const own = identity.current();
      const untilMs = clock.now() + TICKET_LIFETIME_MS;
      const ticket = signImageTicket({ nodeId: own.holder.nodeId, digest: image, untilMs }, own);
      const encoded = Buffer.from(ImageTicket.encode(ticket).finish()).toString('base64');
      return get(node, BLOBS + digest, signal, { [TICKET_HEADER]: encoded });
    },
    async signatures(node, image, signal) {
      const { signatures } = (await getJson(node, SIGNATURES + image, signal)) ?? {};
      return areSignatures(signatures) ? (signatures as StoredImage['signatures']) : [];
    },
    shipped: (node, digest, signal) => get(node, SHIPPED + digest.slice('sha256:'.length), signal),
  };
}
