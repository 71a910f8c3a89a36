import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { placementDetails } from '../../../shared/reasons/text.ts';
import type { ReadView } from '../../store/types.ts';
import { missingTasks } from '../orchestrator/next-task.ts';
import { groupOf } from './group.ts';
import type { Mirror } from './mirror.ts';
import type { Planner } from './plan.ts';
import { queueKey } from './queue.ts';

/** The running scheduler. */
export interface AccountSource {
  /** Undefined until a new leader has loaded all tasks. */
  readonly mirror: Mirror | undefined;
  /** Calls `run` with the scheduler's planner, and discards the placements afterwards. */
  simulate<T>(run: (planner: Planner) => T): T;
}

/** The highest replica count that has room, and why a further task has none. */
export type Room = Readonly<{ replicas: number; obstacle: string }>;

/** Returns undefined if a service has room for `replicas` tasks. The tasks that fit count as placed in later calls. */
export type RoomCheck = (service: Service, replicas: number) => Room | undefined;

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
    return source.simulate((planner) =>
      run((...asked) => roomFor(view, mirror, planner, ...asked)),
    );
  }
}

function roomFor(
  view: ReadView,
  mirror: Mirror,
  planner: Planner,
  service: Service,
  replicas: number,
): Room | undefined {
  const missing = missingTasks(view, service, replicas);
  // Slots with their own volumes can each be bound to another node.
  const refused = [...Map.groupBy(missing, queueKey).values()]
    .flatMap((tasks) =>
      planner.place({ ...groupOf(view, mirror, tasks as [Task, ...Task[]]), needsRoom: true }),
    )
    .filter((decision) => decision.kind === 'wait');
  const [first] = refused;
  if (first === undefined) return undefined;
  const { group, task, reason, err } = first;
  // Only a pending task preempts others, and an estimate keeps no task pending.
  const canPreempt =
    group.rules?.displaces &&
    mirror.leastPriority < group.rules.priority &&
    planner.place({ ...group, tasks: [task], needsRoom: false })[0]?.kind === 'wait';
  if (canPreempt) return undefined;
  // The orchestrator fills the lowest free slots, so it cannot skip one.
  const lacking = missing.filter(({ slot }) => slot >= task.slot).length;
  return { replicas: replicas - lacking, obstacle: placementDetails(reason) ?? err };
}
