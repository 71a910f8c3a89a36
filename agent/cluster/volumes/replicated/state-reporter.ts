import { doubledMs } from '../../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type {
  Replication,
  ReplicationCopyState,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import type { Log } from '../../../../shared/log.ts';
import type { KernelState } from './kernel-state.ts';
import type { Propose } from './ports.ts';

export type ReporterDeps = Readonly<{
  nodeId: string;
  volumeId: string;
  /** The latest record, and the last observed state of the DRBD resource. */
  copy: Readonly<{ record: Replication; kernel: KernelState | undefined }>;
  propose: Propose;
  clock: Clock;
  log: Log;
}>;

const INTERVAL_MS = 2_000;
/** DRBD tries to connect every 3 s. */
const UNREACHABLE_MS = 15_000;
/** Delays the repetition of a report that does not appear in the record. */
const REPEAT = { firstMs: INTERVAL_MS, lastMs: 60_000 };
/** Each report is written to the Raft log, so the progress of a resync is reported in steps, or after a long time. */
const PROGRESS = { steps: 10, minMs: 10_000, maxMs: 300_000 };

/** Keeps this node's entry in `Replication.states` up to date. A copy whose state does not change sends nothing. */
export class StateReporter {
  readonly #deps: ReporterDeps;
  #disconnectedAtMs: number | undefined;
  #resyncTotalBytes = 0;
  #sent: Readonly<{ key: string; count: number; atMs: number }> | undefined;

  constructor(deps: ReporterDeps) {
    this.#deps = deps;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    for (;;) {
      await sleepOrAbort(clock, INTERVAL_MS, signal);
      if (signal.aborted) return;
      await this.#check(signal).catch((error: unknown) => {
        log.debug('failed to report the state of a copy', { error: messageOf(error) });
      });
    }
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { nodeId, volumeId, copy, propose, clock } = this.#deps;
    const { copies, states, epoch } = copy.record;
    const nowMs = clock.monotonicMs();
    const state = this.#observe(nowMs);
    if (!copies.includes(nodeId)) return;
    const [key, stored] = [keyOf(state), states[nodeId]];
    const elapsedMs = nowMs - (this.#sent?.atMs ?? Number.NEGATIVE_INFINITY);
    let count = 1;
    if (stored !== undefined && keyOf(stored) === key) {
      this.#sent &&= { ...this.#sent, count: 0 };
      if (!isProgressDue(stored, state, elapsedMs)) return;
    } else if (this.#sent?.key === key) {
      if (elapsedMs < doubledMs(this.#sent.count, REPEAT)) return;
      count += this.#sent.count;
    }
    this.#sent = { key, count, atMs: nowMs };
    await propose({ volumeId, epoch, kind: 'state', error: '', state }, signal);
  }

  #observe(nowMs: number): ReplicationCopyState {
    const { kernel, record } = this.#deps.copy;
    const isConnected = kernel?.connection === 'Connected';
    const isTrying = kernel !== undefined && !isConnected && record.copies.length === 2;
    this.#disconnectedAtMs = isTrying ? (this.#disconnectedAtMs ?? nowMs) : undefined;
    const isUnreachable = nowMs - (this.#disconnectedAtMs ?? nowMs) >= UNREACHABLE_MS;
    // Both ends count the same bytes, so only the target of a resync reports them.
    const resyncBytes = kernel?.disk === 'UpToDate' ? undefined : kernel?.resyncBytes;
    this.#resyncTotalBytes =
      resyncBytes === undefined ? 0 : Math.max(this.#resyncTotalBytes, resyncBytes);
    return {
      disk: kernel?.disk ?? 'Unconfigured',
      link: isConnected ? 'connected' : isUnreachable ? 'unreachable' : 'connecting',
      sizeBytes: kernel?.sizeBytes ?? 0,
      resyncBytes: resyncBytes ?? 0,
      resyncTotalBytes: this.#resyncTotalBytes,
    };
  }
}

/** Returns the part of a state whose changes are reported immediately. */
function keyOf({ disk, link, sizeBytes, resyncTotalBytes }: ReplicationCopyState): string {
  return `${disk} ${link} ${sizeBytes} ${resyncTotalBytes > 0}`;
}

function isProgressDue(
  stored: ReplicationCopyState,
  { resyncBytes, resyncTotalBytes }: ReplicationCopyState,
  elapsedMs: number,
): boolean {
  const changedBytes = Math.abs(stored.resyncBytes - resyncBytes);
  const isStep = changedBytes * PROGRESS.steps >= resyncTotalBytes;
  return changedBytes > 0 && elapsedMs >= (isStep ? PROGRESS.minMs : PROGRESS.maxMs);
}
