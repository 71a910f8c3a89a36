import type { Clock } from '../../../shared/clock.ts';
import { FanOutLimiter } from './fan-out.ts';
import type { Finder, PeerRequest, PeerResponse, SharedImages } from './types.ts';

/** Maximum duration of a long poll. The peer then repeats its request. */
const LONG_POLL_MS = 10_000;

export type RequestingPeer = Readonly<{
  /** Digest of the image that the peer is authorized to read. */
  image: string;
  /** The address at which the peer serves images, or empty if it does not. */
  address: string;
}>;

export type PeerRequestHandlerDeps = Readonly<{
  images: SharedImages;
  /** Returns the component that searches all nodes for an image, or undefined unless this node is a manager. */
  finder: () => Finder | undefined;
  clock: Clock;
}>;

/** Answers image requests from other hosts with the content or with a referral to hosts that have it. */
export class PeerRequestHandler {
  readonly #deps: PeerRequestHandlerDeps;
  readonly #fanOut = new FanOutLimiter();

  constructor(deps: PeerRequestHandlerDeps) {
    this.#deps = deps;
  }

  async handle(
    question: PeerRequest,
    { image, address }: RequestingPeer,
    signal: AbortSignal,
  ): Promise<PeerResponse> {
    const { images, clock } = this.#deps;
    const { digest, kind, offset } = question;
    const failed = new Set(question.failed);
    const untilMs = clock.monotonicMs() + (question.waits ? LONG_POLL_MS : 0);
    for (;;) {
      signal.throwIfAborted();
      const transfer = images.transfer(image);
      const changed = transfer?.nextChange; // Subscribe before the blob lookup so that no change is missed.
      const sizeBytes = await images.sizeOf(image, digest);
      if (sizeBytes === undefined && transfer === undefined)
        return this.#referral(question, signal);
      if (kind === 'blob') {
        const verdict = this.#fanOut.decide(digest, address, failed, clock.monotonicMs());
        if (verdict.kind === 'elsewhere') return verdict;
      }
      if (sizeBytes !== undefined) {
        const from = Math.min(offset, sizeBytes);
        return { kind: 'data', from, sizeBytes, data: images.read(digest, from, signal) };
      }
      const leftMs = untilMs - clock.monotonicMs();
      const reachedBytes = transfer?.reachedBytes ?? 0;
      if (leftMs <= 0) return { kind: 'wait', reachedBytes };
      await this.#waitForChange(leftMs, changed, signal);
    }
  }

  async #referral(question: PeerRequest, signal: AbortSignal): Promise<PeerResponse> {
    const finder = this.#deps.finder();
    if (finder === undefined || question.kind === 'blob') return { kind: 'none' };
    const { digest, searches } = question;
    const known = finder.known(digest).filter((peer) => !question.failed.includes(peer));
    const peers = known.length > 0 || !searches ? known : await finder.search(digest, signal);
    return peers.length > 0 ? { kind: 'elsewhere', peers } : { kind: 'none' };
  }

  async #waitForChange(
    ms: number,
    changed: Promise<void> | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(ms, late.resolve);
    signal.addEventListener('abort', () => late.resolve(), { once: true });
    await Promise.race([changed, late.promise]);
    timer.cancel();
  }
}
