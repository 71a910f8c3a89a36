import { within } from '../../../../shared/async/within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { IN_PROGRESS } from '../../../../shared/csi/requests.ts';
import { CsiRelayResponse } from '../../../../shared/gen/shoal/v1/csi_relay.ts';

/** A request waits only briefly, because the leader makes no other call for the volume meanwhile. */
const MAX_WAIT_MS = 10_000;
/** How long the result of a slow call is kept. A new leader asks for it after 33 s. */
const KEEP_RESULT_MS = 120_000;

/**
 * Runs the controller calls that can outlast a request of the leader. A call is never started while the same one is
 * running, because some drivers would start the work again and never finish it.
 */
export class SlowCalls {
  readonly #clock: Clock;
  readonly #calls = new Map<string, { result: Promise<CsiRelayResponse>; isSlow: boolean }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the result of the call with this key, or the status IN_PROGRESS. `start` must not reject. */
  async wait(
    key: string,
    waitMs: number,
    start: () => Promise<CsiRelayResponse>,
  ): Promise<CsiRelayResponse> {
    const call = this.#calls.get(key) ?? { result: start(), isSlow: false };
    this.#calls.set(key, call);
    const forget = () => {
      if (this.#calls.get(key) === call) this.#calls.delete(key);
    };
    if (!(await within(this.#clock, Math.min(waitMs, MAX_WAIT_MS), call.result))) {
      if (!call.isSlow) void call.result.then(() => this.#clock.after(KEEP_RESULT_MS, forget));
      call.isSlow = true;
      return CsiRelayResponse.fromPartial({ status: IN_PROGRESS });
    }
    const response = await call.result;
    // The requester may have lost its leadership, and the next leader should not have to repeat a slow success.
    if (!call.isSlow || response.status !== 'OK') forget();
    return response;
  }
}
