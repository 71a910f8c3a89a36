// Asks the nodes what they hold now. Their stored reports can be seconds old, and lack the files outside of mounts.

import { Limiter } from '../../shared/async/limiter.ts';
import type { NodeContents, Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { restartsOf } from '../../shared/model/service/restart-policy.ts';
import type { Pause } from '../model/loop/turns.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import { askContents, type ContentsDeps, readyTimesOf } from '../safety/ask-contents.ts';
import type { ReadView } from '../store/types.ts';

/** The answers by node id, and the ids of the running services of which no task was searched. */
export type FreshContents = Readonly<{
  contents: ReadonlyMap<string, NodeContents>;
  unsearched: ReadonlySet<string>;
}>;

const MAX_NODES = 100;
const MAX_TASKS_PER_SERVICE = 8;
const CONCURRENT_NODES = 25;
/** A user waits for the answer. */
const TIMEOUT_MS = 5_000;

export async function freshContents(
  deps: ContentsDeps & Readonly<{ store: ReadView }>,
  services: readonly Service[],
  pause: Pause,
  signal?: AbortSignal,
): Promise<FreshContents> {
  const { store, clock } = deps;
  const searches = new Map<string, Task[]>();
  const unsearched = new Set<string>();
  for (const { id, spec } of services) {
    await pause();
    // A volume can have just moved to a node that runs none of the tasks.
    for (const { nodeId } of store.byKey('location', 'service', spec?.name ?? ''))
      if (nodeId !== '' && searches.size < MAX_NODES / 2 && !searches.has(nodeId))
        searches.set(nodeId, []);
    if (isJob(spec)) continue;
    const running = replicaTasks(store, id).filter(
      (task) =>
        isActive(task) &&
        (task.status?.state === TaskState.RUNNING || restartsOf(task.status) > 0) &&
        !isDown(store.get('node', task.nodeId)),
    );
    let count = 0;
    for (const task of running) {
      if (count === MAX_TASKS_PER_SERVICE) break;
      if (searches.size === MAX_NODES && !searches.has(task.nodeId)) continue;
      searches.set(task.nodeId, [...(searches.get(task.nodeId) ?? []), task]);
      count += 1;
    }
    if (count === 0 && running.length > 0) unsearched.add(id);
  }
  const late = new AbortController();
  const timer = clock.after(TIMEOUT_MS, () => late.abort(new Error('no response in time')));
  const within = AbortSignal.any([late.signal, ...(signal ? [signal] : [])]);
  const limiter = new Limiter(CONCURRENT_NODES);
  const contents = new Map<string, NodeContents>();
  const ask = async (nodeId: string, tasks: readonly Task[]) => {
    const node = store.get('node', nodeId);
    // The inventory explains a node that has not reported its contents yet.
    if (node?.description?.contents === undefined || isDown(node)) return;
    const readyMs = readyTimesOf(tasks);
    contents.set(nodeId, await askContents(deps, node, { readyMs, timeoutMs: TIMEOUT_MS }, within));
  };
  await Promise.all(Array.from(searches, (search) => limiter.run(() => ask(...search))));
  timer.cancel();
  return { contents, unsearched };
}
