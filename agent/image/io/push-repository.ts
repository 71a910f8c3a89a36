import type { Reference } from '../../../shared/docker/reference.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import { type HttpRequest, type HttpResponse, readBody } from '../../host/http/io/http.ts';
import type { Descriptor } from '../manifest.ts';
import { registryName } from '../registry-names.ts';
import type { BlobSource, BlobTarget } from '../source.ts';
import type { RegistryAuth } from '../types.ts';
import { credentialSources, registryMessage } from './registry.ts';
import { type RegistryOptions, registryHost } from './registry-host.ts';
import { RegistrySession } from './registry-session.ts';
import { withRetries } from './retrying.ts';
import { statusError } from './throttling.ts';

/** Blobs up to this size are uploaded in one request. Larger ones use a resumable upload. */
const SINGLE_REQUEST_BYTES = 1 << 20;
const MAX_ERROR_BYTES = 1 << 20;
const BINARY = { 'content-type': 'application/octet-stream' };

type Upload = Readonly<{ url: string; offset: number }>;

/** A short-lived client for writing to one repository. It always uses the registry itself, never a mirror. */
export class PushRepository implements BlobTarget {
  readonly #path: string;
  readonly #session: RegistrySession;

  private constructor(path: string, session: RegistrySession) {
    this.#path = `/v2/${path}`;
    this.#session = session;
  }

  /**
   * Opens a repository. The token also requests read access to `mountSources`, the repositories that blobs may be
   * mounted from.
   */
  static async open(
    reference: Reference,
    mountSources: readonly string[],
    auth: RegistryAuth | undefined,
    options: RegistryOptions,
  ): Promise<PushRepository> {
    const { domain, path } = reference;
    const host = await registryHost(registryName(domain), options);
    const scopes = [
      `repository:${path}:pull,push`,
      ...mountSources.map((source) => `repository:${source}:pull`),
    ];
    const sources = credentialSources(domain, auth, options);
    return new PushRepository(path, new RegistrySession(host, scopes.join(' '), sources, true));
  }

  /**
   * Reports whether the repository has a blob. An error status counts as false, because the following upload reports it
   * with a reason.
   */
  async has(digest: string, signal: AbortSignal): Promise<boolean> {
    const response = await this.#send(`${this.#path}/blobs/${digest}`, { method: 'HEAD', signal });
    response.body.resume();
    return response.status === 200;
  }

  /**
   * Uploads a blob, resuming at the registry's offset after an interruption. Returns true if the blob was mounted
   * instead.
   */
  async upload(blob: Descriptor, source: BlobSource): Promise<boolean> {
    const { signal } = source;
    let { mountFrom } = source;
    let broken: Upload | undefined;
    let reached = 0;
    const onOffset = (bytes: number) => {
      reached = Math.max(reached, bytes);
      source.onOffset(bytes);
    };
    let tries = 0;
    const attempt = async () => {
      tries += 1;
      // The previous upload attempt may have succeeded even though the registry's response was lost.
      if (tries > 1 && (await this.has(blob.digest, signal))) return false;
      const resumed = broken && (await this.#resume(broken.url, signal));
      const upload = resumed ?? (await this.#begin(blob.digest, mountFrom, signal));
      if (upload === undefined) return true;
      mountFrom = undefined;
      broken = upload;
      try {
        await this.#sendBlob(blob, upload, { ...source, onOffset });
      } catch (error) {
        if (resumed === undefined || isShoalError(error, 'unavailable')) throw error;
        // The registry rejected the resumed upload. Retry from the beginning.
        broken = undefined;
        throw new ShoalError('unavailable', String((error as Error).message), { cause: error });
      }
      return false;
    };
    return withRetries(attempt, signal, () => reached);
  }

  /** Uploads a manifest under a tag or its digest. Its blobs must already be in the repository. */
  async putManifest(
    tagOrDigest: string,
    mediaType: string,
    bytes: Uint8Array,
    signal: AbortSignal,
  ): Promise<void> {
    await withRetries(async () => {
      const response = await this.#send(`${this.#path}/manifests/${tagOrDigest}`, {
        method: 'PUT',
        headers: { 'content-type': mediaType, 'content-length': `${bytes.length}` },
        body: bytes,
        signal,
      });
      await uploadLocation(response);
    }, signal);
  }

  /** Starts an upload. Returns undefined if the registry mounted the blob from the other repository instead. */
  async #begin(
    digest: string,
    mountFrom: string | undefined,
    signal: AbortSignal,
  ): Promise<Upload | undefined> {
    const path = `${this.#path}/blobs/uploads/`;
    const request = { method: 'POST', headers: { 'content-length': '0' }, signal } as const;
    if (mountFrom !== undefined) {
      const query = new URLSearchParams({ mount: digest, from: mountFrom });
      const response = await this.#send(`${path}?${query}`, request);
      if (response.status === 201) {
        response.body.resume();
        return undefined;
      }
      // If a cross-repository blob mount fails, most registries start a regular upload.
      if (response.status === 202) return { url: await uploadLocation(response), offset: 0 };
      response.body.resume();
    }
    return { url: await uploadLocation(await this.#send(path, request)), offset: 0 };
  }

  /** Returns the position of an interrupted upload, or undefined if the registry has discarded it. */
  async #resume(url: string, signal: AbortSignal): Promise<Upload | undefined> {
    const response = await this.#send(url, { signal });
    response.body.resume();
    const last = Number(/^(?:bytes=)?0-(\d+)$/.exec(response.headers.range ?? '')?.[1] ?? 0);
    // The range "0-0" can mean that the registry has received one byte or none, so the upload cannot be resumed from
    // it.
    if (response.status !== 204 || last === 0) return undefined;
    return { url: locationOf(response) ?? url, offset: last + 1 };
  }

  async #sendBlob(blob: Descriptor, upload: Upload, source: BlobSource): Promise<void> {
    const { digest, size } = blob;
    const { offset } = upload;
    const { signal } = source;
    const body = () => countBytes(source.read(offset), offset, source.onOffset);
    const headers = { ...BINARY, 'content-length': `${size - offset}` };
    let { url } = upload;
    const isSingle = offset === 0 && size <= SINGLE_REQUEST_BYTES;
    if (!isSingle && offset < size) {
      const range = offset > 0 ? { 'content-range': `${offset}-${size - 1}` } : {};
      const request = { method: 'PATCH', headers: { ...headers, ...range }, body, signal } as const;
      url = await uploadLocation(await this.#send(url, request), url);
    }
    const last = new URL(url);
    last.searchParams.set('digest', digest);
    const request = isSingle
      ? { headers, body }
      : { headers: { ...BINARY, 'content-length': '0' } };
    await uploadLocation(await this.#send(last.href, { method: 'PUT', ...request, signal }), url);
  }

  #send(target: string, request: HttpRequest): Promise<HttpResponse> {
    return this.#session.send(target, request);
  }
}

async function* countBytes(
  data: AsyncIterable<Uint8Array>,
  offset: number,
  onOffset: (bytes: number) => void,
): AsyncGenerator<Uint8Array, void, void> {
  let sent = offset;
  for await (const chunk of data) {
    yield chunk;
    sent += chunk.length;
    onOffset(sent);
  }
}

/**
 * Returns the URL at which the upload continues, or `fallback` if the response has no Location. Throws on an error
 * status.
 */
async function uploadLocation(response: HttpResponse, fallback = response.url): Promise<string> {
  if (response.status < 200 || response.status >= 300) throw await pushError(response);
  response.body.resume();
  return locationOf(response) ?? fallback;
}

function locationOf({ headers, url }: HttpResponse): string | undefined {
  if (headers.location === undefined) return undefined;
  const from = new URL(url);
  const next = new URL(headers.location, from);
  // A registry behind a TLS-terminating proxy can return an http URL. Do not continue the upload unencrypted.
  if (from.protocol === 'https:' && next.hostname === from.hostname) next.protocol = 'https:';
  return next.href;
}

/** Converts an error response to a ShoalError with Docker's wording. */
async function pushError(response: HttpResponse): Promise<ShoalError> {
  const text = await readBody(response, MAX_ERROR_BYTES).catch(() => Buffer.alloc(0));
  const detail = registryMessage(text.toString());
  const { status, headers, url } = response;
  if (status === 401 || status === 403) {
    const isPermissionError =
      status === 403 || /insufficient_scope/.test(headers['www-authenticate'] ?? '');
    const denied = 'denied: requested access to the resource is denied';
    if (isPermissionError) {
      return new ShoalError('permission-denied', detail?.startsWith('denied') ? detail : denied);
    }
    return new ShoalError('unauthenticated', detail ?? 'unauthorized: authentication required');
  }
  if (status === 429 || status >= 500) return statusError(response, detail);
  const unexpected = `${url}: received unexpected HTTP status: ${status}`;
  return new ShoalError('invalid-argument', detail ?? unexpected);
}
