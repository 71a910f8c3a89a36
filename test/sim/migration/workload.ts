import {
  createAction,
  removeAction,
  taskStatusAction,
  updateAction,
} from '../../../manager/store/tables.ts';
import type { ReadView } from '../../../manager/store/types.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { TaskState, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import {
  configFixture,
  networkFixture,
  secretFixture,
  serviceFixture,
  taskFixture,
} from '../../support/objects.ts';
import { partOf, withLabels } from '../../support/test-migration.ts';
import type { World } from '../cluster/world.ts';
import { leaderOf, type Manager } from './manager.ts';

const COUNTERS = ['c1', 'c2', 'c3'];
const MAX_TASKS = 6;

/** Writes through the leader, in the shapes of the leader's release, and records the outcomes. */
export class Workload {
  readonly #world: World;
  readonly #managers: readonly Manager[];
  /** For each counter, the number of increments that were acknowledged, and of those that may have been applied. */
  readonly #counts = COUNTERS.map((id) => ({ id, acknowledged: 0, possible: 0 }));

  constructor(world: World, managers: readonly Manager[]) {
    this.#world = world;
    this.#managers = managers;
  }

  /** Returns the actions that create the objects of the first state. */
  static initial(): StoreAction[] {
    const counters = COUNTERS.flatMap((id) => [
      createAction(
        'config',
        configFixture({ id, spec: { name: id, labels: { 'old.count': '0' } } }),
      ),
      createAction('secret', secretFixture({ id, spec: { name: id, labels: { config: id } } })),
    ]);
    return [
      ...counters,
      createAction('service', serviceFixture({ id: 's', spec: { name: 'c1' } })),
    ];
  }

  /** Starts one write. */
  write(): void {
    const { random } = this.#world;
    const { running, isUpgraded = false } = leaderOf(this.#managers) ?? {};
    if (running === undefined) return;
    const { store, writer } = running;
    const count = random.pick(this.#counts);
    const config = store.get('config', count.id);
    if (config === undefined || random.chance(0.5)) {
      const written = writer.write([this.#otherActions(store, isUpgraded)].flat());
      this.#world.watch('workload', written.catch(ignoreRefusal));
      return;
    }
    const label = isUpgraded ? 'new.count' : 'old.count';
    const next = withLabels(config, { [label]: String(Number(config.spec?.labels[label]) + 1) });
    const { format } = store;
    count.possible += 1;
    const written = writer.write([updateAction('config', next)]).then(
      () => {
        count.acknowledged += 1;
        this.#world.count(
          `writes in format ${format} by ${isUpgraded ? 'a new' : 'an old'} leader`,
        );
        if (store.format !== format) this.#world.count('writes across the migration');
      },
      (error: unknown) => {
        ignoreRefusal(error);
        if (!isShoalError(error, 'unknown-outcome')) count.possible -= 1;
      },
    );
    this.#world.watch('workload', written);
  }

  /** Checks the counters of a migrated store. */
  check(host: string, view: ReadView): void {
    for (const { id, acknowledged, possible } of this.#counts) {
      const value = Number(view.get('config', id)?.spec?.labels['new.count']);
      if (value >= acknowledged && value <= possible && view.get('sink', id)) continue;
      const detail = `${id} is ${value}, after ${acknowledged} to ${possible} increments`;
      this.#world.fail('nothing is lost', host, detail);
    }
  }

  /** Changes an object that a conversion converts or reads. */
  #otherActions(view: ReadView, isUpgraded: boolean): StoreAction | StoreAction[] {
    const { random } = this.#world;
    const choice = random.pick(['network', 'secret', 'task', 'task']);
    const id = random.pick(COUNTERS);
    const secret = view.get('secret', id);
    if (choice === 'secret' && secret !== undefined)
      return updateAction('secret', withLabels(secret, { edit: newId(random) }));
    if (choice === 'network') {
      const network = networkFixture({ id, spec: { name: id } });
      const parts = isUpgraded
        ? [network, partOf(network, 'a')]
        : [withLabels(network, { parts: 'a' })];
      return parts.map((one) =>
        view.get('network', id) ? removeAction('network', one.id) : createAction('network', one),
      );
    }
    const tasks = [...view.sorted('task')];
    if (tasks.length < MAX_TASKS) {
      const sequence = isUpgraded ? 100 : 0;
      return createAction('task', taskFixture({ id: newId(random), serviceId: 's', sequence }));
    }
    const task = random.pick(tasks);
    if (task.status?.state !== TaskState.NEW) return removeAction('task', task.id);
    return taskStatusAction(task.id, TaskStatus.fromPartial({ state: TaskState.FAILED }));
  }
}

/** Rethrows an error that is not the refusal or the unknown outcome of a request. */
export function ignoreRefusal(error: unknown): void {
  if (!isShoalError(error) || error.code === 'internal') throw error;
}
