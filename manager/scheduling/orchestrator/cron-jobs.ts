import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { CronSettings } from '../../../shared/model/jobs/cron-labels.ts';
import { cronProgressOf } from '../../../shared/model/jobs/cron-runs.ts';
import { jobIterationOf } from '../../../shared/model/jobs/jobs.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import type { Unit } from '../../model/loop/loop.ts';
import { updateAction } from '../../store/tables.ts';
import type { ClusterContext, Outcome, ServiceContext } from './context.ts';
import { DirtyCheck } from './dirty.ts';
import { observed, ServiceDraft } from './draft.ts';
import { retire, stepJob } from './jobs.ts';
import { mayStillRun } from './partition.ts';
import { orphanLost, reapSlot } from './reap.ts';

type Run = Readonly<{
  index: number;
  draft: ServiceDraft;
  service: Service;
  context: ServiceContext;
}>;

/**
 * Reconciles a cron job. Each run is treated as a separate job, so runs can overlap. A finished run stays finished even
 * if the spec changes or a node joins. Only the schedule starts the next one.
 */
export function reconcileCron(
  service: Service,
  settings: CronSettings,
  tasks: Iterable<Task>,
  cluster: ClusterContext,
): Outcome {
  const progress = cronProgressOf(service);
  const runs = runsOf(service, progress.openRuns, tasks, cluster);
  const isOpen = ({ index }: Run) => progress.openRuns.includes(index);
  for (const { draft, context } of runs) {
    for (const slot of draft.slots.values()) orphanLost(draft, slot, context);
  }
  const past = runs.filter((run) => !isOpen(run));
  for (const { draft } of past) {
    for (const slot of draft.slots.values()) retire(draft, slot, undefined);
  }
  // A replaced run must stop before the next one starts, because both could work on the same data.
  const isHeldUp = past.some(isStopping);
  const open = runs.filter(isOpen);
  const over: number[] = [];
  for (const { index, draft, service: asOfRun, context } of open) {
    if (isHeldUp && draft.slots.size === 0) continue;
    stepJob(draft, asOfRun, context);
    if ([...draft.slots.values()].every((slot) => slot.wanted.length === 0)) over.push(index);
  }
  for (const { draft, context } of runs) {
    for (const slot of draft.slots.values()) reapSlot(draft, slot, context, false);
  }
  forgetRuns(past, jobIterationOf(service), settings);
  const units: Unit[] = runs.flatMap(({ draft }) => draft.units());
  if (over.length > 0) {
    const openRuns = progress.openRuns.filter((index) => !over.includes(index));
    units.push([updateAction('service', { ...service, cron: { ...progress, openRuns } })]);
  }
  const wakes = runs.flatMap(({ draft }) => draft.wakeAtMs ?? []);
  return { units, wakeAtMs: wakes.length === 0 ? undefined : Math.min(...wakes) };
}

/** Groups the tasks by run, newest run first. */
function runsOf(
  service: Service,
  openRuns: readonly number[],
  tasks: Iterable<Task>,
  cluster: ClusterContext,
): Run[] {
  const byRun = new Map<number, Task[]>(openRuns.map((index) => [index, []]));
  for (const task of tasks) {
    const index = task.jobIteration ?? 0;
    const known = byRun.get(index);
    if (known === undefined) byRun.set(index, [task]);
    else known.push(task);
  }
  return [...byRun]
    .sort(([a], [b]) => b - a)
    .map(([index, own]) => {
      const asOfRun = { ...service, specVersion: index + 1 };
      const context = {
        cluster,
        nowMs: cluster.nowMs,
        dirty: new DirtyCheck(asOfRun),
        leaving: () => undefined,
      };
      const draft = new ServiceDraft(service.id, asOfRun, own, cluster);
      return { index, draft, service: asOfRun, context };
    });
}

function isStopping({ draft, context }: Run): boolean {
  return entriesOf(draft).some((entry) => !entry.removed && mayStillRun(entry.task, context));
}

/**
 * Deletes a cron job's runs beyond the history limits. The newest run is always kept, because clients read the result
 * from its tasks.
 */
function forgetRuns(
  past: readonly Run[],
  newest: number | undefined,
  { keepCompleted, keepFailed }: CronSettings,
): void {
  const kept = { completed: 0, failed: 0 };
  for (const { draft, index } of past) {
    const entries = entriesOf(draft).filter((entry) => !entry.removed);
    if (entries.length === 0) continue;
    const outcome = [...draft.slots.values()].every((slot) =>
      slot.entries.some((entry) => observed(entry) === TaskState.COMPLETE),
    )
      ? 'completed'
      : 'failed';
    kept[outcome] += 1;
    const limit = outcome === 'completed' ? keepCompleted : keepFailed;
    if (kept[outcome] <= limit || index === newest) continue;
    for (const entry of entries) if (isTerminal(observed(entry))) draft.remove(entry);
  }
}

function entriesOf(draft: ServiceDraft) {
  return [...draft.slots.values()].flatMap((slot) => slot.entries);
}
