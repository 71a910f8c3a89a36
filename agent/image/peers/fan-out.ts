/** Number of hosts that one host sends a blob to. Those hosts pass it on. */
const FAN_OUT = 2;
/**
 * How long this host remembers which hosts it sent a blob to. After that time they may have removed the blob, so this
 * host serves it again instead of referring to them.
 */
const RECEIVER_TTL_MS = 600_000;
const MAX_BLOBS = 4_096;

export type FanOutDecision =
  | Readonly<{ kind: 'serve' }>
  /** A referral to hosts that have received the blob from this host or are receiving it. */
  | Readonly<{ kind: 'elsewhere'; peers: readonly string[] }>;

type Receiver = { address: string; atMs: number; referred: number };

/**
 * Chooses the hosts that this host sends each blob to. The first two requesters get the blob. Later requesters are
 * referred to those two, which apply the same rule. This forms a tree in which each link carries a blob once. A
 * requester is not referred to a host that it has reported as failed.
 */
export class FanOutLimiter {
  readonly #receivers = new Map<string, Receiver[]>();

  /**
   * Decides whether to send a blob to a requesting host or to refer it to other hosts. `address` is where the requester
   * serves images. If it is empty, the requester is always served and does not count toward the fan-out limit.
   */
  decide(
    blob: string,
    address: string,
    failed: ReadonlySet<string>,
    nowMs: number,
  ): FanOutDecision {
    if (address === '') return { kind: 'serve' };
    const known = (this.#receivers.get(blob) ?? []).filter(
      ({ atMs }) => nowMs - atMs < RECEIVER_TTL_MS,
    );
    const own = known.find((each) => each.address === address);
    const others = known.filter((each) => each !== own && !failed.has(each.address));
    if (own === undefined && others.length >= FAN_OUT) {
      others.sort((a, b) => a.referred - b.referred);
      const [next] = others;
      if (next !== undefined) next.referred += 1;
      return { kind: 'elsewhere', peers: others.map((each) => each.address) };
    }
    const receiver = own ?? { address, atMs: nowMs, referred: 0 };
    receiver.atMs = nowMs;
    // Move the blob to the end of the map, so that the least recently requested blob is evicted first.
    this.#receivers.delete(blob);
    this.#receivers.set(blob, [...others, receiver]);
    const [oldest] = this.#receivers.keys();
    if (this.#receivers.size > MAX_BLOBS && oldest !== undefined) this.#receivers.delete(oldest);
    return { kind: 'serve' };
  }
}
