/**
 * Network links with a shorter round trip than this count as local, and connections over them keep the normal timeouts.
 */
export const SLOW_ROUND_TRIP_MS = 40;
/** Linux waits for the round trip plus this time before it retransmits a TCP segment. */
const MIN_RETRANSMIT_MS = 200;
const MAX_RETRANSMIT_MS = 1_000;
const SAMPLES = 16;

/**
 * Returns how long TCP needs to deliver a segment that is lost `losses` times in a row, or 0 on a local link. The retransmission
 * timeout doubles with each loss, and all later data waits for the lost segment.
 */
export function retransmissionMs(roundTripMs: number | undefined, losses: number): number {
  if (roundTripMs === undefined || roundTripMs <= SLOW_ROUND_TRIP_MS) return 0;
  return Math.min(MAX_RETRANSMIT_MS, MIN_RETRANSMIT_MS + roundTripMs) * (2 ** losses - 1);
}

/** Estimates the round trip of a link from the response times of recent requests. */
export class RoundTrip {
  #samples: number[] = [];

  add(responseMs: number): void {
    this.#samples = [...this.#samples.slice(1 - SAMPLES), Math.round(responseMs)];
  }

  /**
   * The lower quartile of the samples, or undefined on a local link. It is used because retransmissions and busy
   * processes can only make responses slower.
   */
  get slowMs(): number | undefined {
    const ms = this.#samples.toSorted((a, b) => a - b)[Math.floor(this.#samples.length / 4)];
    return ms !== undefined && ms > SLOW_ROUND_TRIP_MS ? ms : undefined;
  }
}
