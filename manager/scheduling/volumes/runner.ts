import { aborted } from '../../../shared/async/abort.ts';
import { backoffMs } from '../../../shared/async/backoff.ts';
import { KeyedWorkers, type Worker } from '../../../shared/async/keyed-workers.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { within } from '../../../shared/async/within.ts';
import { messageOf } from '../../../shared/errors.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import type { Change } from '../../store/types.ts';
import type { CsiController } from './controller.ts';
import { type QueueDeps, VolumeQueue } from './queue.ts';

/** An attach that takes longer than this no longer delays the other attaches to its node. */
const MAX_TURN_MS = 10_000;
const WRITE_PAUSES = { firstMs: 10, lastMs: 5_000 };

/** Advances the claims of all cluster volumes, and calls the CSI controllers, until `signal` aborts. */
export async function runVolumes(
  deps: LeaderDeps & Readonly<{ controller: CsiController }>,
  signal: AbortSignal,
): Promise<void> {
  const { store } = deps;
  const queues = new Queues({ ...deps, log: deps.log.with({ loop: 'volumes' }), signal });
  const unsubscribe = store.onCommit(({ changes }) => {
    for (const change of changes) queues.onChange(change);
  });
  for (const { id } of store.all('volume')) queues.wake(id, true);
  for (const { volumeId } of store.all('claim')) queues.wake(volumeId);
  await aborted(signal);
  unsubscribe();
  await queues.exited();
}

/** Runs a queue for each volume that has something pending. */
class Queues {
  readonly #deps: QueueDeps;
  readonly #workers: KeyedWorkers;
  readonly #attaches = new Map<string, Limiter>();

  constructor(deps: Omit<QueueDeps, 'inTurn'>) {
    this.#deps = { ...deps, inTurn: (key, attach) => this.#inTurn(key, attach) };
    this.#workers = new KeyedWorkers(deps.clock, deps.signal);
  }

  onChange(change: Change): void {
    if (change.table === 'volume') this.wake(change.object.id);
    else if (change.table === 'claim') this.wake(change.object.volumeId);
    else if (change.table === 'task') {
      for (const { volumeId } of change.object.volumes?.attachments ?? []) this.wake(volumeId);
    } else if (change.table === 'cluster') {
      if (sameValue(change.object.volumeReplacements, change.previous?.volumeReplacements)) return;
      for (const { volumeId } of this.#deps.store.all('claim')) this.wake(volumeId);
    } else if (change.table === 'node') {
      const { object, previous, action } = change;
      const isUnchanged =
        action === 'update' &&
        object.spec === previous?.spec &&
        object.status?.state === previous?.status?.state &&
        sameValue(object.description?.storage?.csi, previous?.description?.storage?.csi);
      if (isUnchanged) return;
      this.#workers.wakeAll();
      for (const claim of this.#deps.store.byKey('claim', 'node', object.id)) {
        this.wake(claim.volumeId);
      }
    }
  }

  wake(volumeId: string, isInherited = false): void {
    this.#workers.request(volumeId, () => this.#newWorker(volumeId, isInherited));
  }

  exited(): Promise<void> {
    return this.#workers.exited();
  }

  #newWorker(volumeId: string, isInherited: boolean): Worker {
    const { store, random, log, signal } = this.#deps;
    const queue = new VolumeQueue(this.#deps, volumeId);
    if (isInherited) queue.inherit();
    let failures = 0;
    const step = async () => {
      const index = store.index;
      try {
        const delayMs = await queue.advance();
        failures = 0;
        return delayMs ?? (store.index === index ? undefined : 0);
      } catch (error) {
        if (signal.aborted) return undefined;
        failures += 1;
        const fields = { volume: volumeId, error: messageOf(error) };
        if (failures > 3) log.warn('failed to update a cluster volume', fields);
        return backoffMs(failures, WRITE_PAUSES, random);
      }
    };
    return { step };
  }

  /** Serializes attaches, because some drivers choose the same device name for concurrent ones. */
  async #inTurn(key: string, attach: () => Promise<void>): Promise<void> {
    const limiter = this.#attaches.get(key) ?? new Limiter(1);
    this.#attaches.set(key, limiter);
    const { attaching } = await limiter.run(async () => {
      const attaching = attach();
      await within(this.#deps.clock, MAX_TURN_MS, attaching);
      return { attaching };
    });
    if (!limiter.busy && this.#attaches.get(key) === limiter) this.#attaches.delete(key);
    await attaching;
  }
}
