import type { ImbalanceJson } from '../../../shared/docker/api/imbalances.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { WrittenFilesJson } from '../../../shared/docker/api/written-files.ts';
import {
  unmountedDataText,
  writtenFilesPath,
} from '../../../shared/model/container/written-files.ts';
import { printable } from '../../../shared/text/text.ts';
import { type Engine, EngineError, isNotFound } from '../../engine/io/engine.ts';
import { readImbalances } from '../../engine/io/problems.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { rebalanceService } from './change-service.ts';
import { waitForMove } from './wait-for-tasks.ts';

export type RebalanceOptions = Readonly<{ budget: number; detach: boolean }>;

/** Rebalances the named services in turn. The budget applies to all of them together. */
export async function rebalanceNamed(
  engine: Engine,
  names: readonly string[],
  { budget, detach }: RebalanceOptions,
): Promise<void> {
  const services = [];
  for (const name of new Set(names)) {
    const { ID } = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    services.push({ ID, name });
  }
  let left = budget;
  for (const { ID, name } of services) {
    if (left === 0) return printLine(budgetText(budget));
    const moved = await move(engine, ID, name, { budget: left, detach });
    if (moved === 0)
      printLine(`${name} is already as balanced as the capacity of the nodes allows`);
    left -= moved;
  }
}

/** Rebalances one service after another, except those whose tasks would lose files. */
export async function rebalanceAll(
  engine: Engine,
  { budget, detach }: RebalanceOptions,
): Promise<void> {
  const skipped = new Set<string>();
  let left = budget;
  for (;;) {
    const imbalances = await readImbalances(engine, true);
    const next = imbalances.find(({ ServiceID }) => !skipped.has(ServiceID));
    if (next === undefined) break;
    if (left === 0) return printLine(budgetText(budget));
    const moved = await moveIfSafe(engine, next, { budget: left, detach });
    if (moved === 0) skipped.add(next.ServiceID);
    left -= moved;
  }
  if (left === budget)
    printLine(skipped.size > 0 ? 'no task was moved' : 'no task can move to a less loaded node');
}

async function moveIfSafe(
  engine: Engine,
  imbalance: ImbalanceJson,
  options: RebalanceOptions,
): Promise<number> {
  const { ServiceID, ServiceName } = imbalance;
  try {
    if (!(await keepsFiles(engine, imbalance))) return 0;
    return await move(engine, ServiceID, ServiceName, options);
  } catch (error) {
    // The service can change after it was listed. Status 400 is the manager's refusal, for example during an update.
    if (isNotFound(error)) printLine(`skipping ${ServiceName}, which was removed meanwhile`);
    else if (error instanceof EngineError && error.status === 400)
      warn(printable(`skipping ${ServiceName}: ${error.message}`));
    else throw error;
    return 0;
  }
}

async function move(
  engine: Engine,
  id: string,
  name: string,
  { budget, detach }: RebalanceOptions,
): Promise<number> {
  const tasks = await rebalanceService(engine, id, budget);
  if (tasks.length === 0) return 0;
  printLine(`moving ${tasks.length} ${tasks.length === 1 ? 'task' : 'tasks'} of ${name}`);
  if (!detach) await waitForMove(engine, id, tasks);
  return tasks.length;
}

/** Reports whether the nodes have confirmed that no task of the service would lose files. Prints a warning otherwise. */
async function keepsFiles(
  engine: Engine,
  { ServiceID, ServiceName }: ImbalanceJson,
): Promise<boolean> {
  const filters = { service: [ServiceID], 'desired-state': ['running'] };
  for (const task of await engine.get<TaskJson[]>('/tasks', filters)) {
    const obstacle = await unmountedDataOf(engine, task);
    if (obstacle === undefined) continue;
    warn(
      printable(
        `skipping ${ServiceName}, because ${ServiceName}.${task.Slot} ${obstacle}. To move its tasks without such files, run "shoal service rebalance ${ServiceName}"`,
      ),
    );
    return false;
  }
  return true;
}

async function unmountedDataOf(engine: Engine, task: TaskJson): Promise<string | undefined> {
  const containerId = task.Status.ContainerStatus?.ContainerID;
  if (!containerId) return 'has no container yet';
  try {
    const report = await engine.get<WrittenFilesJson>(writtenFilesPath(containerId));
    const named = (task.Spec.ContainerSpec?.Mounts ?? []).filter(({ Source }) => Source);
    return unmountedDataText(
      report,
      named.map(({ Target }) => Target ?? ''),
    );
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    return `cannot be checked for files outside its mounts (${error.message})`;
  }
}

function budgetText(budget: number): string {
  return `stopped at the budget of ${budget} ${budget === 1 ? 'move' : 'moves'}: run the command again, or raise --budget`;
}
