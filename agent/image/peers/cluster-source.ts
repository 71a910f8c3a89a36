import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { sha256 } from '../io/digest.ts';
import { MAX_DOCUMENT_BYTES, mediaTypeOf } from '../manifest.ts';
import type { BlobData, FetchedManifest, ImageSource } from '../source.ts';
import type { Transfer } from '../transfers.ts';
import type { ImagePeers, Located, PeerRequest, PeerResponse } from './types.ts';

/** Timeout for asking a manager where the image is. It is short, so that a slow manager does not delay a registry pull. */
const LOCATE_MS = 3_000;
/** The same timeout after the registry has failed, when other hosts are the only source. */
const LAST_LOCATE_MS = 20_000;
/** Maximum time without progress from a host that is still receiving the image. */
const STALLED_MS = 20_000;
/**
 * Maximum wait for the host that the managers chose to pull from the registry to start its pull. That host may receive
 * its task later than this host.
 */
const NOT_STARTED_MS = 5_000;
/** How long the known holders can take to send a manifest before the managers' hosts are asked too. */
const HOLDERS_FIRST_MS = 250;
const RELOCATE_MS = 250;
/** How long to wait for unreachable hosts that have the image to come back, so that the transfer can resume. */
const UNREACHABLE_MS = 60_000;
const UNREACHABLE_RETRY_MS = 1_000;
/**
 * Maximum number of referrals from one host to another to follow when looking for an image. A manager node refers the
 * caller to a node that has the image, and that node makes no further referral.
 */
const MAX_REFERRALS = 2;
/**
 * Maximum number of hosts to try for one blob. Hosts pass blobs on in a tree. This limit exceeds the depth of that tree
 * for 10,000 hosts, and leaves a margin for failed hosts.
 */
const MAX_HOPS = 64;

export type ClusterSourceDeps = Readonly<{
  /** The digest of the image. */
  digest: string;
  neighbours: ImagePeers;
  registry: ImageSource;
  /** This host's transfer of the image. It passes progress on to the hosts that are waiting for this one. */
  transfer: Transfer;
  clock: Clock;
}>;

/**
 * Fetches an image from other hosts in the cluster, falling back to its registry. If several hosts need the same image
 * at once, the managers designate one to pull it from the registry, and the others fetch it from that host.
 */
export class ClusterSource implements ImageSource {
  readonly #deps: ClusterSourceDeps;
  #located: Located | undefined;
  /** Hosts that served a manifest, and therefore have the rest of the image or are receiving it. */
  readonly #holders = new Set<string>();
  readonly #failed = new Set<string>();
  /** Hosts that did not respond. */
  readonly #unreachable = new Set<string>();
  #registryError: unknown;

  constructor(deps: ClusterSourceDeps) {
    this.#deps = deps;
  }

  async top(signal: AbortSignal): Promise<FetchedManifest> {
    const { neighbours, registry } = this.#deps;
    this.#located = await neighbours.locate(LOCATE_MS, signal);
    if (this.#located !== undefined)
      return this.#locatedTop(this.#located, () => registry.top(signal), signal);
    try {
      return await registry.top(signal);
    } catch (error) {
      signal.throwIfAborted();
      this.#located = await neighbours.locate(LAST_LOCATE_MS, signal);
      if (this.#located === undefined) throw error;
      return this.#locatedTop(this.#located, () => Promise.reject(error), signal);
    }
  }

  /** Tries the known holders, the registry and a search of all nodes, in this order. */
  async #locatedTop(
    { holders, managers, puller, downHolders = [] }: Located,
    fromRegistry: () => Promise<FetchedManifest>,
    signal: AbortSignal,
  ): Promise<FetchedManifest> {
    const { digest, neighbours } = this.#deps;
    const { finder } = neighbours;
    const knownHolders = [...holders, ...(finder?.known(digest) ?? [])];
    const found =
      (await this.#fromKnownHosts(knownHolders, managers, signal)) ??
      (puller === '' ? undefined : await this.#afterPuller(puller, signal));
    if (found !== undefined) return found;
    try {
      return await fromRegistry();
    } catch (error) {
      signal.throwIfAborted();
      this.#registryError = error;
      let late = await this.#document(digest, (await finder?.search(digest, signal)) ?? [], signal);
      // Query the managers one at a time, because each of them searches all nodes.
      for (const manager of managers) {
        late ??= await this.#document(digest, [manager], signal, { searches: true });
      }
      if (late !== undefined) return late;
      const silent = knownHolders.filter((holder) => this.#unreachable.has(holder));
      const unreachable = [...downHolders, ...silent];
      throw unreachable.length === 0 ? noPeerError(error) : unreachableError(unreachable, error);
    }
  }

  /** Returns the image's manifest. The managers' hosts often lack it, and each request costs both hosts a TLS handshake. */
  async #fromKnownHosts(
    holders: readonly string[],
    managers: readonly string[],
    signal: AbortSignal,
  ): Promise<FetchedManifest | undefined> {
    const { clock, digest } = this.#deps;
    const ofHolders = this.#document(digest, holders, signal);
    const found = (await within(clock, HOLDERS_FIRST_MS, ofHolders)) ? await ofHolders : undefined;
    const others = managers.filter((manager) => !holders.includes(manager));
    return found ?? firstFound([ofHolders, this.#document(digest, others, signal)]);
  }

  async manifest(digest: string, signal: AbortSignal): Promise<FetchedManifest> {
    const found = await this.#document(digest, [...this.#holders], signal);
    return found ?? this.#deps.registry.manifest(digest, signal);
  }

  async blob(digest: string, offset: number, signal: AbortSignal): Promise<BlobData> {
    const { clock, registry, neighbours } = this.#deps;
    const untilMs = clock.monotonicMs() + UNREACHABLE_MS;
    for (;;) {
      const found = await this.#fromHolders(digest, offset, signal);
      if (found !== undefined) return found;
      try {
        if (this.#registryError === undefined) return await registry.blob(digest, offset, signal);
      } catch (error) {
        signal.throwIfAborted();
        if (this.#holders.size === 0) throw error;
        this.#registryError = error;
      }
      if (clock.monotonicMs() >= untilMs) {
        throw unreachableError([...this.#holders], this.#registryError);
      }
      await sleep(clock, UNREACHABLE_RETRY_MS, signal);
      this.#failed.clear();
      this.#located = (await neighbours.locate(LOCATE_MS, signal)) ?? this.#located;
      for (const holder of this.#located?.holders ?? []) this.#holders.add(holder);
    }
  }

  /**
   * Requests a blob from the hosts that have the image. If a host refers to other hosts and those fail, the referring
   * host is asked again.
   */
  async #fromHolders(
    digest: string,
    offset: number,
    signal: AbortSignal,
  ): Promise<BlobData | undefined> {
    // A host that is still receiving the image can send its manifest first, but would pass a blob on only once it has all of it.
    const complete = (this.#located?.holders ?? []).filter((one) => this.#holders.has(one));
    const queue = [...new Set([...complete, ...this.#holders])];
    for (let hops = 0; hops < MAX_HOPS; hops += 1) {
      const address = queue.shift();
      if (address === undefined) return undefined;
      if (this.#failed.has(address)) continue;
      const answer = await this.#requestWhileProgressing(
        address,
        { kind: 'blob', digest, offset },
        signal,
      );
      if (answer.kind === 'data') {
        const { from, data } = answer;
        return { from, data, giveUp: () => this.#failed.add(address) };
      }
      if (answer.kind === 'elsewhere') queue.unshift(...answer.peers, address);
      else this.#failed.add(address);
    }
    return undefined;
  }

  /** Repeats a request to another host for as long as that host is still receiving the image and making progress. */
  async #requestWhileProgressing(
    address: string,
    what: Pick<PeerRequest, 'kind' | 'digest' | 'offset'>,
    signal: AbortSignal,
  ): Promise<PeerResponse> {
    const { clock, transfer } = this.#deps;
    let reachedBytes = -1;
    let progressAtMs = clock.monotonicMs();
    for (;;) {
      const answer = await this.#request(address, { ...what, waits: reachedBytes >= 0 }, signal);
      if (answer.kind !== 'wait') return answer;
      transfer.othersReached(answer.reachedBytes);
      if (answer.reachedBytes > reachedBytes) {
        reachedBytes = answer.reachedBytes;
        progressAtMs = clock.monotonicMs();
      } else if (clock.monotonicMs() - progressAtMs > STALLED_MS) return { kind: 'none' };
    }
  }

  /**
   * Waits until the host that pulls from the registry can serve the manifest. Returns undefined if that host fails or
   * takes too long.
   */
  async #afterPuller(puller: string, signal: AbortSignal): Promise<FetchedManifest | undefined> {
    const { clock, digest } = this.#deps;
    const startMs = clock.monotonicMs();
    let hasStarted = false;
    while (clock.monotonicMs() - startMs < (hasStarted ? STALLED_MS : NOT_STARTED_MS)) {
      const question = { kind: 'document', digest, offset: 0, waits: true } as const;
      const answer = await this.#request(puller, question, signal);
      if (answer.kind === 'data') return this.#read(puller, digest, answer);
      if (answer.kind === 'wait') hasStarted = true;
      else if (hasStarted || this.#unreachable.has(puller)) return undefined;
      else await sleep(clock, RELOCATE_MS, signal);
    }
    return undefined;
  }

  /**
   * Requests a manifest or index from all peers at once and returns the first result, so that an unreachable host
   * causes no delay.
   */
  async #document(
    digest: string,
    peers: readonly string[],
    signal: AbortSignal,
    { searches = false, referrals = MAX_REFERRALS } = {},
  ): Promise<FetchedManifest | undefined> {
    const question = { kind: 'document', digest, offset: 0, waits: false, searches } as const;
    const tries = [...new Set(peers)].map(async (address) => {
      const answer = await this.#request(address, question, signal);
      if (answer.kind === 'data') return this.#read(address, digest, answer);
      if (answer.kind !== 'elsewhere' || referrals === 0) return undefined;
      return this.#document(digest, answer.peers, signal, { referrals: referrals - 1 });
    });
    return firstFound(tries);
  }

  async #read(
    address: string,
    digest: string,
    { data, sizeBytes }: Extract<PeerResponse, { kind: 'data' }>,
  ): Promise<FetchedManifest | undefined> {
    if (sizeBytes > MAX_DOCUMENT_BYTES) return undefined;
    const chunks: Uint8Array[] = [];
    let length = 0;
    try {
      for await (const chunk of data) {
        length += chunk.length;
        if (length > sizeBytes) return undefined;
        chunks.push(chunk);
      }
    } catch (error) {
      if (!isShoalError(error, 'unavailable')) throw error;
      this.#unreachable.add(address);
      return undefined;
    }
    const bytes = Buffer.concat(chunks);
    if (sha256(bytes) !== digest) return undefined;
    this.#holders.add(address);
    return { descriptor: { mediaType: mediaTypeOf(bytes), digest, size: bytes.length }, bytes };
  }

  /** Sends one request. A host that is unreachable or rejects the request is treated as not having the content. */
  async #request(
    address: string,
    what: Omit<PeerRequest, 'failed' | 'searches'> & { searches?: boolean },
    signal: AbortSignal,
  ): Promise<PeerResponse> {
    const question = { searches: false, ...what, failed: [...this.#failed] };
    try {
      const { peers } = this.#deps.neighbours;
      return await peers.request(address, this.#located?.ticket ?? '', question, signal);
    } catch (error) {
      signal.throwIfAborted();
      if (!isShoalError(error)) throw error;
      this.#unreachable.add(address);
      return { kind: 'none' };
    }
  }
}

function unreachableError(holders: readonly string[], cause: unknown): ShoalError {
  const why = `the nodes that have the image are unreachable: ${holders.join(', ')}`;
  return new ShoalError('unavailable', why, { cause });
}

function noPeerError(error: unknown): unknown {
  if (!isShoalError(error)) return error;
  const why = `no cluster node has the image, and the registry pull failed: ${messageOf(error)}`;
  return new ShoalError(error.code, why, { cause: error });
}

/** Returns the first result that is not undefined, or undefined if there is none. */
async function firstFound<T>(tries: readonly Promise<T | undefined>[]): Promise<T | undefined> {
  const found = Promise.withResolvers<T | undefined>();
  const all = tries.map(async (each) => {
    const one = await each;
    if (one !== undefined) found.resolve(one);
  });
  Promise.all(all).then(() => found.resolve(undefined), found.reject);
  return found.promise;
}
