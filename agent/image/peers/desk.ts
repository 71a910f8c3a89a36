import type { Clock } from '../../../shared/clock.ts';
import { Spread } from './spread.ts';
import type { Finder, PeerAnswer, PeerQuestion, SharedImages } from './types.ts';

/** Maximum duration of a long poll. The peer then repeats its request. */
const NEWS_WITHIN_MS = 10_000;

export type AskingPeer = Readonly<{
  /** Digest of the image that the peer is authorized to read. */
  image: string;
  /** The address at which the peer serves images, or empty if it does not. */
  address: string;
}>;

export type ImageDeskDeps = Readonly<{
  images: SharedImages;
  /** Returns the finder if this node is a manager. */
  finder: () => Finder | undefined;
  clock: Clock;
}>;

/** Answers image requests from other hosts with the content or with a referral to hosts that have it. */
export class ImageDesk {
  readonly #deps: ImageDeskDeps;
  readonly #spread = new Spread();

  constructor(deps: ImageDeskDeps) {
    this.#deps = deps;
  }

  async answer(
    question: PeerQuestion,
    { image, address }: AskingPeer,
    signal: AbortSignal,
  ): Promise<PeerAnswer> {
    const { images, clock } = this.#deps;
    const { digest, kind, offset } = question;
    const failed = new Set(question.failed);
    const untilMs = clock.monotonicMs() + (question.waits ? NEWS_WITHIN_MS : 0);
    for (;;) {
      signal.throwIfAborted();
      const transit = images.transit(image);
      const news = transit?.nextChange; // Subscribe before the lookup so that no change is missed.
      const sizeBytes = await images.sizeOf(image, digest);
      if (sizeBytes === undefined && transit === undefined)
        return this.#elsewhere(question, signal);
      if (kind === 'blob') {
        const verdict = this.#spread.ask(digest, address, failed, clock.monotonicMs());
        if (verdict.kind === 'elsewhere') return verdict;
      }
      if (sizeBytes !== undefined) {
        const from = Math.min(offset, sizeBytes);
        return { kind: 'data', from, sizeBytes, data: images.read(digest, from, signal) };
      }
      const leftMs = untilMs - clock.monotonicMs();
      const reachedBytes = transit?.reachedBytes ?? 0;
      if (leftMs <= 0) return { kind: 'wait', reachedBytes };
      await this.#within(leftMs, news, signal);
    }
  }

  async #elsewhere(question: PeerQuestion, signal: AbortSignal): Promise<PeerAnswer> {
    const finder = this.#deps.finder();
    if (finder === undefined || question.kind === 'blob') return { kind: 'none' };
    const { digest, searches } = question;
    const known = finder.known(digest).filter((peer) => !question.failed.includes(peer));
    const peers = known.length > 0 || !searches ? known : await finder.search(digest, signal);
    return peers.length > 0 ? { kind: 'elsewhere', peers } : { kind: 'none' };
  }

  async #within(ms: number, news: Promise<void> | undefined, signal: AbortSignal): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(ms, late.resolve);
    signal.addEventListener('abort', () => late.resolve(), { once: true });
    await Promise.race([news, late.promise]);
    timer.cancel();
  }
}
