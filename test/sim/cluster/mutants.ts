import type { Edit } from '../mutant-list.ts';
import { loadEdited } from '../mutants.ts';
import { LOOPS, type Loops } from './manager.ts';

/** `room` is a directory in `manager/scheduling/`. `entry` is its file that exports the loop, and defaults to `runner.ts`. */
type ClusterMutant = Edit & Readonly<{ name: string; room: string; entry?: string }>;

/** Bugs that are injected into the leader's loops. The checks must detect each of them. */
export const CLUSTER_MUTANTS: readonly ClusterMutant[] = [
  {
    name: 'a new leader forgets what tasks reserve',
    room: 'scheduler',
    file: 'mirror.ts',
    find: 'if (isOnNode(task)) this.#usageOf(task.nodeId).add(claimOf(task));',
    replace: 'if (isOnNode(task)) continue;',
  },
  {
    name: 'a new leader repeats the last cron run',
    room: 'orchestrator',
    entry: 'cron-runner.ts',
    file: 'cron-runner.ts',
    find: 'const decision = decideCron(service, nowMs);',
    replace: `const back = { ...service.cron, followedUntilMs: service.cron.followedUntilMs - 1 };
      const decision = decideCron(this.isOld ? service : { ...service, cron: back }, nowMs);
      this.isOld = true;`,
  },
  {
    name: 'a cron run that was due without a leader is dropped',
    room: 'orchestrator',
    entry: 'cron-runner.ts',
    file: 'cron.ts',
    find: 'nowMs - dueMs > settings.catchUpMs',
    replace: 'nowMs - dueMs > 500',
  },
  {
    name: 'a job forgets its completed tasks',
    room: 'orchestrator',
    file: 'jobs.ts',
    find: "draft.stop([entry], 'exited', TaskState.COMPLETE)",
    replace: 'draft.remove(entry)',
  },
  {
    name: 'a job counts a failed task as completed',
    room: 'orchestrator',
    file: 'jobs.ts',
    find: 'observed(entry) === TaskState.COMPLETE',
    replace: 'exitedOnItsOwn(entry.task)',
  },
  {
    name: 'managers do not wait for a host to stop its tasks',
    room: 'orchestrator',
    file: 'partition.ts',
    find: 'context.nowMs + waitMs -',
    replace: 'context.nowMs -',
  },
  {
    name: 'start-first stops the old task at once',
    room: 'orchestrator',
    file: 'update.ts',
    find: 'startsFirst(service, policy.order, task, context) &&',
    replace: 'false &&',
  },
  {
    name: 'a task is not told why it waits',
    room: 'scheduler',
    file: 'runner.ts',
    find: '{ ...status, atMs, ...fields }',
    replace: "{ ...status, atMs, ...fields, err: '' }",
  },
  {
    name: 'refused tasks are not tried again',
    room: 'scheduler',
    file: 'runner.ts',
    find: 'if (!this.#capacityMayHaveGrown) return undefined;',
    replace: 'if (nowMs > 0) return undefined;',
  },
  {
    name: 'a service is never scaled down',
    room: 'orchestrator',
    file: 'scale.ts',
    find: '.slice(0, surplus)',
    replace: '.slice(0, 0)',
  },
  {
    name: 'clock: the wait for a host to stop its tasks is measured in wall time',
    room: 'orchestrator',
    file: 'partition.ts',
    find: 'context.cluster.downForMs(node.id)',
    replace: '(context.nowMs - node.meta.updatedAtMs)',
  },
  {
    name: 'clock: stored times are not adjusted to a step',
    room: 'orchestrator',
    file: 'runner.ts',
    find: 'adjust: this.#steps.adjust',
    replace: 'adjust: (atMs) => atMs',
  },
  {
    name: 'clock: a schedule waits for a time that a wrong clock recorded',
    room: 'orchestrator',
    entry: 'cron-runner.ts',
    file: 'cron.ts',
    find: 'followedUntilMs > nowMs + CLOCK_TOLERANCE_MS',
    replace: 'false',
  },
  {
    name: 'clock: the tasks of a slot are ordered by their creation time',
    room: 'orchestrator',
    file: 'tasks.ts',
    find: 'sequence: 1 +',
    replace: 'sequence: 0 *',
  },
];

export async function loadLoops(mutant: ClusterMutant): Promise<Loops> {
  const { name, room, entry = 'runner.ts' } = mutant;
  const root = new URL(`../../../manager/scheduling/${room}/`, import.meta.url).href;
  const edited = (await loadEdited(name, [mutant], entry, root)) as Record<string, unknown>;
  // The module's other exports are not loops. Running one would fail the run without the injected bug.
  const loops = Object.entries(edited).filter(([key]) => key in LOOPS);
  return { ...LOOPS, ...Object.fromEntries(loops) };
}
