import type { Sampling } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import { isHeld } from '../../model/nodes/items.ts';
import { samplingOf } from '../../model/services/scaling.ts';
import type { ReadView } from '../../store/types.ts';
import { getOrCreate } from './node-dependencies.ts';

/**
 * Tracks which nodes must sample the tasks of which services. It stores task ids instead of counts, which makes `hold`
 * idempotent. One commit can change both a task and its service, and the task is then added twice.
 */
export class Samplings {
  readonly #view: Pick<ReadView, 'tasksOfService'>;
  readonly #touch: (nodeId: string, key: string) => void;
  /** Task ids of sampled services, by service id and node id. */
  readonly #tasks = new Map<string, Map<string, Set<string>>>();
  readonly #servicesOf = new Map<string, Set<string>>();

  constructor(
    view: Pick<ReadView, 'tasksOfService'>,
    touch: (nodeId: string, key: string) => void,
  ) {
    this.#view = view;
    this.#touch = touch;
  }

  has(nodeId: string, serviceId: string): boolean {
    return this.#tasks.get(serviceId)?.has(nodeId) === true;
  }

  servicesOf(nodeId: string): Iterable<string> {
    return this.#servicesOf.get(nodeId) ?? [];
  }

  /** Records that the task is on its node. */
  hold({ id, serviceId, nodeId }: Task): void {
    const nodes = this.#tasks.get(serviceId);
    if (nodes === undefined) return; // The service needs no load samples.
    const known = nodes.get(nodeId);
    if (known !== undefined) {
      known.add(id);
      return;
    }
    nodes.set(nodeId, new Set([id]));
    getOrCreate(this.#servicesOf, nodeId, () => new Set<string>()).add(serviceId);
    this.#touch(nodeId, keyOf.sampling(serviceId));
  }

  release({ id, serviceId, nodeId }: Task): void {
    const nodes = this.#tasks.get(serviceId);
    const tasks = nodes?.get(nodeId);
    if (nodes === undefined || !tasks?.delete(id) || tasks.size > 0) return;
    nodes.delete(nodeId);
    this.#forget(nodeId, serviceId);
  }

  /** Handles a change of a service. Returns true if its load sampling settings changed. */
  changed(serviceId: string, before: Service | undefined, after: Service | undefined): boolean {
    const was: Sampling | undefined = samplingOf(before);
    const is = samplingOf(after);
    if (sameValue(was, is)) return false;
    const nodes = this.#tasks.get(serviceId);
    if (is === undefined) {
      this.#tasks.delete(serviceId);
      for (const nodeId of nodes?.keys() ?? []) this.#forget(nodeId, serviceId);
    } else if (nodes === undefined) {
      this.#tasks.set(serviceId, new Map());
      for (const task of this.#view.tasksOfService(serviceId)) if (isHeld(task)) this.hold(task);
    } else {
      for (const nodeId of nodes.keys()) this.#touch(nodeId, keyOf.sampling(serviceId));
    }
    return true;
  }

  #forget(nodeId: string, serviceId: string): void {
    const services = this.#servicesOf.get(nodeId);
    services?.delete(serviceId);
    if (services?.size === 0) this.#servicesOf.delete(nodeId);
    this.#touch(nodeId, keyOf.sampling(serviceId));
  }
}
