import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Environment, Machine } from './environment.ts';
import { taskName } from './journal.ts';
import { sourcesOf } from './mounts.ts';

/** Records the writes that tasks have acknowledged. A task must only write to a copy that has all earlier ones. */
export class Ledger {
  /** The newest acknowledged write of each volume. A volume without an entry can continue from any copy. */
  readonly acknowledged = new Map<string, number>();
  /** The volumes and binds that services share on purpose, or that are meant to have independent copies. */
  readonly untracked = new Set<string>();
  /** The copies, as `VOLUME/ID`, whose data was given up by a documented failover or by the operator. */
  readonly #abandoned = new Set<string>();
  readonly #world: Environment;
  #writes = 0;

  constructor(world: Environment) {
    this.#world = world;
  }

  /** Lets a running task write to each of its volumes. */
  write(host: Machine, task: Task): void {
    for (const volume of sourcesOf(task, 'volume')) {
      const copy = host.disk.volumes.get(volume);
      if (copy === undefined || this.untracked.has(volume) || this.isAbandoned(volume, copy.id))
        continue;
      this.#append(task, volume, copy);
      if (copy.movedTo !== '')
        this.#world.fail('data', `${taskName(task)} uses an outdated copy of ${volume}`);
    }
    const { replicated } = this.#world;
    for (const { id, spec } of replicated.volumesOf(task)) {
      const content = replicated.mounted(id, host.id);
      if (content !== undefined) this.#append(task, spec?.name ?? '', content);
    }
  }

  #append(task: Task, volume: string, copy: { lastWrite: number }): void {
    if (copy.lastWrite !== (this.acknowledged.get(volume) ?? copy.lastWrite))
      this.#world.fail('data', `volume ${volume} has lost writes, but ${taskName(task)} uses it`);
    copy.lastWrite = ++this.#writes;
    this.acknowledged.set(volume, copy.lastWrite);
  }

  abandon(volume: string, copyId: string): void {
    if (copyId !== '') this.#abandoned.add(`${volume}/${copyId}`);
    this.acknowledged.delete(volume);
  }

  isAbandoned(volume: string, copyId: string): boolean {
    return this.#abandoned.has(`${volume}/${copyId}`);
  }
}
