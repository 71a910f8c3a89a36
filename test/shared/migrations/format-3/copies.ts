// Builds stores of 0.7.0 with records of local volumes, and describes the records that readers see.
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { StoreWriter } from '../../../../manager/store/writer.ts';
import {
  CopyState,
  type Mount,
  type Node,
  type Service,
  type Task,
  TaskState,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { StoreSnapshotChunk } from '../../../../shared/gen/shoal/v1/store.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect, InMemoryConsensus } from '../../../support/store.ts';
import type { MessageInitShape } from '../../../support/types.ts';

type OldRecord = Partial<MessageInitShape<typeof VolumeLocation>>;

export type OldState = Readonly<{
  nodes?: readonly Node[];
  services?: readonly Service[];
  tasks?: readonly Task[];
  records?: readonly OldRecord[];
}>;

export const NODE_IDS = ['h1', 'h2', 'h3', 'h4'];
export const DATA = { type: 'volume', source: 'data', target: '/data' };

/** Returns a replicated service whose id is its name. */
export function service(
  name: string,
  replicas = 1,
  mounts: readonly Partial<Mount>[] = [DATA],
  labels: Record<string, string> = {},
): Service {
  const task = taskSpecFixture({ container: { image: 'web:1', mounts: [...mounts] } });
  const mode = { $case: 'replicated', value: { replicas } } as const;
  return serviceFixture({ id: name, spec: { name, task, mode, labels } });
}

/** Returns a task. `recorded` is how the scheduler has recorded its volume, if at all. */
export function task(
  of: Service,
  slot: number,
  nodeId: string,
  recorded?: 'one' | 'per-node',
  state: TaskState = TaskState.RUNNING,
): Task {
  const name = of.spec?.task?.container?.mounts[0]?.source.replace('{{.Task.Slot}}', String(slot));
  const uses = [{ name: name ?? '', isPerNode: recorded === 'per-node' }];
  const desiredState = state > TaskState.RUNNING ? TaskState.SHUTDOWN : TaskState.RUNNING;
  const fields = { slot, nodeId, desiredState, status: { state } };
  return taskOf(of, { ...fields, ...(recorded && { localVolumes: { uses } }) });
}

/** Returns the record of the volume `data` on a node. */
export function on(nodeId: string, fields: OldRecord = {}): OldRecord {
  const id = `data//${nodeId}`;
  return { id, volume: 'data', nodeId, nodeName: nodeId, copyId: `copy-${nodeId}`, ...fields };
}

/** Returns a leader of this version that has restored the state of 0.7.0. */
export function pendingLeader({ nodes, services = [], tasks = [], records = [] }: OldState) {
  const old = new Store({ migrations: [] });
  const hosts = NODE_IDS.map(
    (id) =>
      nodes?.find((one) => one.id === id) ?? nodeFixture({ id, description: { hostname: id } }),
  );
  applyDirect(old, [
    ...hosts.map((one) => createAction('node', one)),
    ...services.map((one) => createAction('service', one)),
    ...tasks.map((one) => createAction('task', one)),
  ]);
  for (const one of records)
    applyDirect(old, [createAction('location', VolumeLocation.fromPartial(one))]);
  const store = new Store();
  store.restore(old.index, old.snapshot());
  const consensus = new InMemoryConsensus(store, { commitIndex: store.index });
  const [clock, random] = [new ManualClock(), new SeededRandom(1)];
  return { store, clock, random, writer: new StoreWriter({ consensus, store, clock, random }) };
}

/** Returns the records that the replicas store. */
export function storedRecords(store: Store): VolumeLocation[] {
  return [...store.snapshot()]
    .flatMap((chunk) => StoreSnapshotChunk.decode(chunk).objects)
    .flatMap(({ kind }) => (kind?.$case === 'location' ? kind.value : []));
}

/** Returns a sorted line for each copy, such as `data@h1 web.1 web.2` or `data@h2 LEFT for h1`. */
export function described(store: Store): string[] {
  return [...store.all('location')]
    .filter(({ volume }) => volume !== '')
    .map(({ volume, nodeId, state, bindings, succession }) => {
      const stateName = Object.entries(CopyState).find(([, value]) => value === state)?.[0];
      const details = succession
        ? [stateName, 'for', store.get('location', succession.currentId)?.nodeId]
        : bindings.map((one) => `${one.service}.${one.slot}`).sort();
      return [`${volume}@${nodeId}`, ...details].join(' ');
    })
    .sort();
}
