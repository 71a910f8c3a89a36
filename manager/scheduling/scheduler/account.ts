import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { placementDetails } from '../../../shared/reasons/text.ts';
import type { ReadView } from '../../store/types.ts';
import { missingTasks } from '../orchestrator/next-task.ts';
import { groupOf } from './group.ts';
import type { Mirror } from './mirror.ts';
import type { Planner } from './plan.ts';
import { queueKey } from './queue.ts';
import { settledTasksOf } from './room.ts';

/** The running scheduler. */
export interface AccountSource {
  /** Undefined until a new leader has loaded all tasks. */
  readonly mirror: Mirror | undefined;
  /** Calls `run` with the scheduler's planner and the time, and discards the placements afterwards. */
  simulate<T>(run: (planner: Planner, nowMs: number) => T): T;
}

/** The highest replica count that has room, and why a further task has none. */
export type Room = Readonly<{ replicas: number; obstacle: string }>;

/**
 * Returns undefined if a service has room for `replicas` tasks. The tasks that fit count as placed in later calls, except
 * with `needsIdleCpu`, which only asks whether nodes with idle CPU could take them.
 */
export type RoomCheck = (
  service: Service,
  replicas: number,
  options?: RoomOptions,
) => Room | undefined;

type RoomOptions = Readonly<{ needsIdleCpu?: boolean | undefined }>;

/** Gives the leader's other loops the scheduler's account of the nodes, so that none of them keeps its own. */
export class Account {
  #source: AccountSource | undefined;

  /** The nodes with their reserved and expected use. Undefined unless this manager leads and has loaded all tasks. */
  get mirror(): Mirror | undefined {
    return this.#source?.mirror;
  }

  attach(source: AccountSource): void {
    this.#source = source;
  }

  detach(source: AccountSource): void {
    if (this.#source === source) this.#source = undefined;
  }

  /** Calls `run` with a check that is valid until `run` returns. */
  withRoomCheck<T>(view: ReadView, run: (check: RoomCheck) => T): T {
    const source = this.#source;
    const mirror = source?.mirror;
    if (source === undefined || mirror === undefined)
      return run(() => ({ replicas: 0, obstacle: 'the new leader is still reading the tasks' }));
    return source.simulate((planner, nowMs) =>
      run((...asked) => roomFor({ view, mirror, planner, nowMs }, ...asked)),
    );
  }
}

type Simulation = Readonly<{ view: ReadView; mirror: Mirror; planner: Planner; nowMs: number }>;

function roomFor(
  simulation: Simulation,
  service: Service,
  replicas: number,
  { needsIdleCpu = false }: RoomOptions = {},
): Room | undefined {
  const { view, mirror, planner, nowMs } = simulation;
  const settledTasks = settledTasksOf(view, mirror.sizes, service.id, nowMs);
  const missing = missingTasks(view, service, replicas);
  // Slots with their own volumes can each be bound to another node.
  const decisions = [...Map.groupBy(missing, queueKey).values()].flatMap((tasks) =>
    planner.place({
      ...groupOf(view, mirror, tasks as [Task, ...Task[]]),
      needsRoom: true,
      needsIdleCpu,
      settledTasks,
    }),
  );
  for (const one of needsIdleCpu ? decisions : [])
    if (one.kind === 'assign') planner.release({ ...one.task, nodeId: one.nodeId });
  // The orchestrator fills the lowest free slots, so it cannot skip one.
  const before = (task: Task) => replicas - missing.filter(({ slot }) => slot >= task.slot).length;
  const first = decisions.find((decision) => decision.kind === 'wait');
  if (first === undefined) return undefined;
  const { group, task, reason, err } = first;
  // Only a pending task preempts others, and an estimate keeps no task pending.
  const canPreempt =
    !needsIdleCpu &&
    group.rules?.displaces &&
    mirror.leastPriority < group.rules.priority &&
    planner.place({ ...group, tasks: [task], needsRoom: false })[0]?.kind === 'wait';
  if (canPreempt) return undefined;
  return { replicas: before(task), obstacle: placementDetails(reason) ?? err };
}
