import type { PeerCertificate } from 'node:tls';
import { ShoalError } from '../../../../shared/errors.ts';
import type { IdentitySource, TlsIdentity } from '../../../../shared/pki/identity.ts';
import { holderOf } from '../../../../shared/pki/roles.ts';
import {
  BLOBS,
  DOCUMENTS,
  NAMES,
  PACKAGES,
  SHIPPED,
  SIGNATURES,
  TICKET_HEADER,
} from '../../../../shared/rpc/image-protocol.ts';
import { clientContext } from '../../../../shared/rpc/io/credentials.ts';
import {
  bodyOf,
  HttpClient,
  type HttpLimits,
  type HttpResponse,
  readBody,
} from '../../../host/http/io/http.ts';
import type { FoundImage } from '../../found-image.ts';
import { decompressed } from '../../io/decompress.ts';
import {
  BLOB_ENCODING,
  FAILED_HEADER,
  foundImageIn,
  MAX_PEERS,
  MAX_RESPONSE_BYTES,
  MAX_SIGNATURES_BYTES,
  PORT_HEADER,
  peersIn,
  reachedIn,
  SEARCH_HEADER,
  signaturesIn,
  WAIT_HEADER,
} from '../protocol.ts';
import type { PeerRequest, PeerResponse, PeerSignature, Peers } from '../types.ts';

/** The timeouts are short because cluster latency is low and a host that is down must not delay a task's start. */
const LIMITS: HttpLimits = {
  dialMs: 3_000,
  handshakeMs: 10_000,
  responseMs: 30_000,
  idleMs: 10_000,
};

/** Requests images from other hosts, authenticated as this node. */
export class PeerClient implements Peers {
  readonly #identity: IdentitySource;
  readonly #ownPort: () => number;
  #cached: { from: TlsIdentity; http: HttpClient } | undefined;

  /** `ownPort` returns the port on which this host serves images, or 0 if it does not. */
  constructor(identity: IdentitySource, ownPort: () => number) {
    this.#identity = identity;
    this.#ownPort = ownPort;
  }

  async request(
    address: string,
    ticket: string,
    question: PeerRequest,
    signal: AbortSignal,
  ): Promise<PeerResponse> {
    const { kind, digest, offset, failed, waits, searches } = question;
    const response = await this.#get(
      address,
      `${kind === 'blob' ? BLOBS : DOCUMENTS}${digest}`,
      {
        [TICKET_HEADER]: ticket,
        [PORT_HEADER]: String(this.#ownPort()),
        ...(kind === 'blob' && { 'accept-encoding': BLOB_ENCODING }),
        ...(offset > 0 && { range: `bytes=${offset}-` }),
        ...(failed.length > 0 && { [FAILED_HEADER]: failed.slice(-MAX_PEERS).join(',') }),
        ...(waits && { [WAIT_HEADER]: '1' }),
        ...(searches && { [SEARCH_HEADER]: '1' }),
      },
      signal,
    );
    switch (response.status) {
      case 200:
      case 206: {
        const sizeBytes = Number(response.headers['content-length'] ?? 0);
        const from = response.status === 206 ? offset : 0;
        const body = bodyOf(response);
        const isEncoded = response.headers['content-encoding'] === BLOB_ENCODING;
        return { kind: 'data', from, sizeBytes, data: isEncoded ? decompressed(body) : body };
      }
      case 202:
        return { kind: 'wait', reachedBytes: reachedIn(await readBodyText(response)) };
      case 300:
        return { kind: 'elsewhere', peers: peersIn(await readBodyText(response)) };
      case 404:
        response.body.resume();
        return { kind: 'none' };
      default:
        throw new ShoalError(
          'unavailable',
          `${address} responded with status ${response.status}: ${await readBodyText(response)}`,
        );
    }
  }

  /** Looks up an image by name on a node. Only manager nodes can call this. */
  async named(address: string, name: string, signal: AbortSignal): Promise<FoundImage | undefined> {
    const response = await this.#get(address, NAMES + encodeURIComponent(name), {}, signal);
    const text = await readBodyText(response);
    return response.status === 200 ? foundImageIn(text) : undefined;
  }

  /** Reports whether a node has an image. Only manager nodes can call this. */
  async has(address: string, digest: string, signal: AbortSignal): Promise<boolean> {
    const response = await this.#get(address, NAMES + encodeURIComponent(digest), {}, signal);
    response.body.resume();
    return response.status === 200;
  }

  /**
   * Fetches the signatures of an image from another host. `ticket` is a manager's authorization to read the image.
   * Manager nodes need no ticket and pass an empty one.
   */
  async signatures(
    address: string,
    digest: string,
    ticket: string,
    signal: AbortSignal,
  ): Promise<readonly PeerSignature[]> {
    const headers = ticket === '' ? {} : { [TICKET_HEADER]: ticket };
    const response = await this.#get(address, SIGNATURES + digest, headers, signal);
    const text = await readBodyText(response, MAX_SIGNATURES_BYTES);
    return response.status === 200 ? signaturesIn(text) : [];
  }

  /** Streams the encrypted archive of shipped files from a manager node. */
  shipped(address: string, digest: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return this.#stream(address, SHIPPED + digest, signal);
  }

  /** Streams the package of a cluster upgrade from another node. */
  package(address: string, digest: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return this.#stream(address, PACKAGES + digest, signal);
  }

  async *#stream(address: string, path: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const response = await this.#get(address, path, {}, signal);
    if (response.status !== 200) {
      response.body.resume();
      throw new ShoalError('unavailable', `${address} responded with status ${response.status}`);
    }
    yield* bodyOf(response);
  }

  #get(
    address: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    return this.#http().fetch(`https://${address}${path}`, { headers, signal });
  }

  #http(): HttpClient {
    const identity = this.#identity.current();
    if (this.#cached?.from !== identity) {
      const checkServerIdentity = (_name: string, { subject }: PeerCertificate) =>
        holderOf(subject)?.clusterId === identity.holder.clusterId
          ? undefined
          : new Error('the peer is not a node of this cluster');
      const tls = { secureContext: clientContext(identity), checkServerIdentity };
      this.#cached = { from: identity, http: new HttpClient({ tls, limits: LIMITS }) };
    }
    return this.#cached.http;
  }
}

async function readBodyText(
  response: HttpResponse,
  limitBytes = MAX_RESPONSE_BYTES,
): Promise<string> {
  return (await readBody(response, limitBytes)).toString();
}
