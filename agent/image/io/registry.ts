import {
  familiarReference,
  familiarRepository,
  type Reference,
} from '../../../shared/docker/reference.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { bodyOf, type HttpResponse, readBody } from '../../host/http/io/http.ts';
import { isForRegistry } from '../auth.ts';
import {
  type Descriptor,
  DOCKER_INDEX,
  DOCKER_MANIFEST,
  MAX_DOCUMENT_BYTES,
  mediaTypeOf,
  OCI_INDEX,
  OCI_MANIFEST,
} from '../manifest.ts';
import { registryName } from '../registry-names.ts';
import type { BlobData, FetchedManifest, ImageSource } from '../source.ts';
import type { RegistryAuth } from '../types.ts';
import { sha256 } from './digest.ts';
import { type RegistryOptions, registryHost } from './registry-host.ts';
import { type CredentialSource, RegistrySession } from './registry-session.ts';
import { statusError } from './throttling.ts';

const ACCEPT = [OCI_INDEX, DOCKER_INDEX, OCI_MANIFEST, DOCKER_MANIFEST, '*/*;q=0.1'].join(', ');
const MAX_ERROR_BYTES = 1 << 20;
/**
 * Connect timeout for mirrors. It is short because mirrors should be nearby, and an unreachable one delays every pull.
 */
const MIRROR_DIAL_MS = 5_000;
const MAX_TAGS = 10_000;
const DIGEST = /^sha256:[0-9a-f]{64}$/;

/** Returns a manifest or configuration that this host already has. */
export type StoredDocuments = (digest: string) => Promise<Buffer | undefined>;

/**
 * A short-lived client for reading one repository from a registry and its mirrors. It holds the credentials and tokens.
 */
export class Repository implements ImageSource {
  readonly #reference: Reference;
  readonly #auth: RegistryAuth | undefined;
  readonly #options: RegistryOptions;
  readonly #stored: StoredDocuments | undefined;
  /** The usable mirrors. A mirror is dropped after its first failure. */
  #mirrors: Promise<readonly RegistrySession[]> | undefined;
  #originSession: Promise<RegistrySession> | undefined;
  #hasServedTop = false;

  /**
   * `stored` looks up local manifests and configurations, so that they are not downloaded again if they are unchanged.
   * This saves quota, because Docker Hub counts a GET of a manifest as a pull, but not a HEAD.
   */
  constructor(
    reference: Reference,
    auth: RegistryAuth | undefined,
    options: RegistryOptions,
    stored?: StoredDocuments,
  ) {
    this.#stored = stored;
    this.#reference = reference;
    this.#auth = auth;
    this.#options = options;
  }

  /**
   * Fetches the manifest or index for the reference's digest, or else its tag. The content is verified against the
   * requested digest.
   */
  async top(signal: AbortSignal): Promise<FetchedManifest> {
    const name = this.#reference.digest ?? this.#reference.tag ?? 'latest';
    const top = await this.#first(
      signal,
      async (session) =>
        (await this.#storedIfCurrent(session, name, signal)) ??
        this.#download(session, name, signal),
    );
    this.#hasServedTop = true;
    return top;
  }

  /** Returns the descriptor of `top`. It downloads the manifest only if the registry's response to a HEAD request lacks it. */
  descriptor(signal: AbortSignal): Promise<Descriptor> {
    const name = this.#reference.digest ?? this.#reference.tag ?? 'latest';
    return this.#first(signal, async (session) => {
      const { status, headers } = await this.#head(session, name, signal);
      const digest = DIGEST.test(name) ? name : String(headers['docker-content-digest']);
      if (status !== 200 || !DIGEST.test(digest))
        return (await this.#download(session, name, signal)).descriptor;
      const mediaType = String(headers['content-type'] ?? '');
      return { mediaType, digest, size: Number(headers['content-length']) || 0 };
    });
  }

  /**
   * For a reference `name:tag@digest`, reports whether the tag still points to that digest in the registry. Returns
   * false without a request unless `top` has already fetched the manifest from this repository.
   */
  async confirmsTag(signal: AbortSignal): Promise<boolean> {
    const { tag, digest } = this.#reference;
    if (!this.#hasServedTop || tag === undefined || digest === undefined) return false;
    return this.#first(signal, async (session) => {
      const { status, headers } = await this.#head(session, tag, signal);
      return status === 200 && headers['docker-content-digest'] === digest;
    });
  }

  async manifest(tagOrDigest: string, signal: AbortSignal): Promise<FetchedManifest> {
    const bytes = DIGEST.test(tagOrDigest) ? await this.#stored?.(tagOrDigest) : undefined;
    if (bytes !== undefined) return fetchedManifest(bytes);
    return this.#first(signal, (session) => this.#download(session, tagOrDigest, signal));
  }

  /** Reads a small blob into memory and verifies its digest. */
  async document(digest: string, signal: AbortSignal): Promise<Buffer> {
    const stored = await this.#stored?.(digest);
    if (stored !== undefined) return stored;
    return this.#first(signal, async (session) => {
      const response = await this.#get(session, `blobs/${digest}`, {}, signal);
      const bytes = await readBody(response, MAX_DOCUMENT_BYTES);
      if (sha256(bytes) === digest) return bytes;
      throw new ShoalError(
        'invalid-argument',
        `verification failed for digest ${digest}: the registry sent ${sha256(bytes)}`,
      );
    });
  }

  /**
   * Opens a blob at an offset. A registry that ignores ranges returns it from the start. After a mirror's data fails,
   * only the registry itself is used.
   */
  blob(digest: string, offset: number, signal: AbortSignal): Promise<BlobData> {
    return this.#first(signal, async (session, isMirror) => {
      const range: Record<string, string> = offset > 0 ? { range: `bytes=${offset}-` } : {};
      const response = await this.#get(session, `blobs/${digest}`, range, signal);
      const from = response.status === 206 ? offset : 0;
      const abort = () => {
        this.#mirrors = Promise.resolve([]);
      };
      return { from, data: bodyOf(response), giveUp: isMirror ? abort : undefined };
    });
  }

  /** Returns the tags of the first mirror that has any, or else those of the registry. */
  tags(signal: AbortSignal): Promise<readonly string[]> {
    return this.#first(signal, async (session, isMirror) => {
      const tags = await this.#listTags(session, signal);
      if (isMirror && tags.length === 0)
        throw new ShoalError('not-found', 'the registry mirror lists no tags');
      return tags;
    });
  }

  /** Returns the stored manifest if a HEAD request shows that it is current. Not all registries support that request. */
  async #storedIfCurrent(
    session: RegistrySession,
    name: string,
    signal: AbortSignal,
  ): Promise<FetchedManifest | undefined> {
    if (this.#stored === undefined) return undefined;
    const response = await this.#head(session, name, signal);
    const digest = DIGEST.test(name) ? name : String(response.headers['docker-content-digest']);
    if (response.status !== 200 || !DIGEST.test(digest)) return undefined;
    const bytes = await this.#stored(digest);
    return bytes && fetchedManifest(bytes, response.headers['content-type']);
  }

  async #head(session: RegistrySession, name: string, signal: AbortSignal): Promise<HttpResponse> {
    const path = `/v2/${this.#reference.path}/manifests/${name}`;
    const response = await session.send(path, {
      method: 'HEAD',
      headers: { accept: ACCEPT },
      signal,
    });
    if (response.status === 429) throw await this.#registryError(response);
    response.body.resume();
    return response;
  }

  async #download(
    session: RegistrySession,
    name: string,
    signal: AbortSignal,
  ): Promise<FetchedManifest> {
    const response = await this.#get(session, `manifests/${name}`, { accept: ACCEPT }, signal);
    const bytes = await readBody(response, MAX_DOCUMENT_BYTES);
    const digest = sha256(bytes);
    // Verify only against a SHA-256 digest. The Docker-Content-Digest header may use another hash algorithm.
    const claimed = [name, String(response.headers['docker-content-digest'])];
    const expected = claimed.find((each) => each.startsWith('sha256:')) ?? digest;
    if (digest !== expected) {
      throw new ShoalError(
        'invalid-argument',
        `manifest verification failed for digest ${expected}: the registry sent ${digest}`,
      );
    }
    return fetchedManifest(bytes, response.headers['content-type']);
  }

  async #listTags(session: RegistrySession, signal: AbortSignal): Promise<readonly string[]> {
    const tags = new Set<string>();
    let path: string | undefined = 'tags/list';
    for (let pages = 1; path !== undefined; pages += 1) {
      const response = await this.#get(session, path, {}, signal);
      const body = await readBody(response, MAX_DOCUMENT_BYTES);
      for (const tag of tagsIn(body)) tags.add(tag);
      if (tags.size > MAX_TAGS || pages > MAX_TAGS) {
        throw new ShoalError(
          'resource-exhausted',
          `${familiarRepository(this.#reference)} has more than ${MAX_TAGS} tags: pull specific tags instead`,
        );
      }
      const [, next] = /<([^>]+)>\s*;\s*rel="?next/.exec(String(response.headers.link ?? '')) ?? [];
      const query: string | undefined = next && new URL(next, response.url).search;
      const following: string | undefined = query ? `tags/list${query}` : undefined;
      path = following === path ? undefined : following;
    }
    return [...tags];
  }

  /**
   * Tries each mirror, then the registry itself. A mirror can be incomplete, down or corrupt, so its errors are
   * ignored.
   */
  async #first<T>(
    signal: AbortSignal,
    read: (session: RegistrySession, isMirror: boolean) => Promise<T>,
  ): Promise<T> {
    this.#mirrors ??= this.#openMirrors();
    for (const mirror of await this.#mirrors) {
      try {
        return await read(mirror, true);
      } catch {
        signal.throwIfAborted();
        this.#mirrors = this.#mirrors.then((all) => all.filter((each) => each !== mirror));
      }
    }
    return read(await this.#registry(), false);
  }

  async #get(
    session: RegistrySession,
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const response = await session.get(`/v2/${this.#reference.path}/${path}`, headers, signal);
    if (response.status === 200 || response.status === 206) return response;
    throw await this.#registryError(response);
  }

  #registry(): Promise<RegistrySession> {
    const { domain } = this.#reference;
    this.#originSession ??= registryHost(registryName(domain), this.#options).then(
      (host) =>
        new RegistrySession(
          host,
          this.#scope,
          credentialSources(domain, this.#auth, this.#options),
        ),
    );
    return this.#originSession;
  }

  /**
   * Opens the mirrors with the host's own credentials for them. The user's credentials are only sent to the registry.
   */
  #openMirrors(): Promise<readonly RegistrySession[]> {
    const { credentials, mirrors = {} } = this.#options;
    return Promise.all(
      (mirrors[this.#reference.domain] ?? []).map(async (mirror) => {
        const { protocol, host: name, pathname } = new URL(mirror);
        const limits = { dialMs: MIRROR_DIAL_MS, ...this.#options.limits };
        // A throttled mirror is skipped without waiting.
        const options = { ...this.#options, limits, throttling: undefined };
        const host = await registryHost(name, options, protocol);
        const bases = host.bases.map((base) => `${base}${pathname.replace(/\/+$/, '')}`);
        const sources = credentials === undefined ? [] : [() => credentials(name)];
        return new RegistrySession({ ...host, bases }, this.#scope, sources);
      }),
    );
  }

  get #scope(): string {
    return `repository:${this.#reference.path}:pull`;
  }

  /** Converts an error response to a ShoalError with Docker's wording. */
  async #registryError(response: HttpResponse): Promise<ShoalError> {
    const text = await readBody(response, MAX_ERROR_BYTES).catch(() => Buffer.alloc(0));
    const detail = registryMessage(text.toString());
    const repository = familiarRepository(this.#reference);
    switch (response.status) {
      case 401:
      case 403: {
        // Registries return "denied" both for a missing repository and for a token without access to it.
        const isScope = /insufficient_scope/.test(response.headers['www-authenticate'] ?? '');
        const denied = 'denied: requested access to the resource is denied';
        const why = isScope ? denied : (detail ?? denied);
        return new ShoalError(
          isOutsideError('registry-denied', why) ? 'not-found' : 'unauthenticated',
          `pull access denied for ${repository}, repository does not exist or may require 'docker login': ${why}`,
        );
      }
      case 404:
        return new ShoalError(
          'not-found',
          `manifest for ${familiarReference(this.#reference)} not found: ${detail ?? 'manifest unknown: manifest unknown'}`,
        );
      default:
        return statusError(response, detail);
    }
  }
}

/** Returns the credential sources in order, with the user's credentials before the host's. */
export function credentialSources(
  domain: string,
  given: RegistryAuth | undefined,
  { credentials }: RegistryOptions,
): readonly CredentialSource[] {
  return [
    ...(given === undefined || !isForRegistry(given, domain) ? [] : [async () => given]),
    ...(credentials === undefined ? [] : [() => credentials(domain)]),
  ];
}

/**
 * Reports whether the registry accepts these credentials. A registry without authentication accepts any. Throws
 * `unavailable` if it does not respond.
 */
export async function login(
  domain: string,
  auth: RegistryAuth,
  options: RegistryOptions,
  signal: AbortSignal,
): Promise<boolean> {
  const host = await registryHost(registryName(domain), options);
  const response = await new RegistrySession(host, '', [async () => auth]).get('/v2/', {}, signal);
  response.body.resume();
  if (response.status === 401 || response.status === 403) return false;
  if (response.status < 400) return true;
  throw new ShoalError(
    'unavailable',
    `${response.url}: received unexpected HTTP status: ${response.status}`,
  );
}

function fetchedManifest(bytes: Buffer, contentType = ''): FetchedManifest {
  const mediaType = mediaTypeOf(bytes, contentType);
  return { descriptor: { mediaType, digest: sha256(bytes), size: bytes.length }, bytes };
}

function tagsIn(body: Buffer): string[] {
  try {
    const { tags } = JSON.parse(body.toString()) as { tags?: unknown[] | null };
    return (tags ?? []).filter((tag) => typeof tag === 'string');
  } catch (error) {
    throw new ShoalError('unavailable', `the tag list is not valid JSON: ${messageOf(error)}`);
  }
}

/** Formats the first error in a registry's response as `code: message`. */
export function registryMessage(text: string): string | undefined {
  try {
    const { errors } = JSON.parse(text) as { errors?: { code?: string; message?: string }[] };
    const [first] = errors ?? [];
    if (first === undefined) return undefined;
    const code = (first.code ?? '').toLowerCase().replaceAll('_', ' ');
    return `${code}: ${first.message ?? ''}`;
  } catch {
    return undefined;
  }
}
