import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { validServiceKey } from '../../../shared/project/compose/service-keys.ts';
import { requireArguments } from '../../command-line/arguments.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { findStack, requireStack, resolveServices } from '../../project/io/project.ts';
import { type ProjectFlags, selectsStack } from '../../project/project-flags.ts';
import { memberNamed, shortName } from '../../project/service-names.ts';

export type LogSelection = Readonly<{
  /** The parameters of `GET /logs`. */
  parameters: readonly [name: string, value: string][];
  /** The stack whose prefix is omitted from the names of services. */
  stack: string | undefined;
}>;

/** Resolves names like `resolveServices`, but also accepts services and stacks that were removed. */
export async function selectLogs(
  engine: Pick<Engine, 'get'>,
  flags: ProjectFlags,
  names: readonly string[],
  tasks: readonly string[],
): Promise<LogSelection> {
  const ofTasks = tasks.map((task): [string, string] => ['task', task]);
  const isExplicit = selectsStack(flags);
  if (names.length === 0) {
    if (tasks.length > 0 && !isExplicit) return { parameters: ofTasks, stack: undefined };
    const stack = await requireStack(engine, flags);
    return { parameters: [['stack', stack], ...ofTasks], stack };
  }
  const all = await engine.get<ServiceJson[]>('/services');
  const exact = (name: string) =>
    isExplicit ? undefined : all.find(({ ID, Spec }) => Spec.Name === name || ID === name);
  const stack = names.every(exact) ? undefined : await findStack(engine, flags);
  const fullName = (name: string) => {
    const found = exact(name) ?? (stack === undefined ? undefined : memberNamed(all, stack, name));
    if (found !== undefined) return found.Spec.Name;
    return stack === undefined ? name : `${stack}_${validServiceKey(shortName(name, stack))}`;
  };
  const ofServices = names.map((name): [string, string] => ['service', fullName(name)]);
  return { parameters: [...ofServices, ...ofTasks], stack };
}

/** Returns the IDs of the tasks of one replica of each service, including the ended ones that the managers still list. */
export async function replicaTasks(
  engine: Pick<Engine, 'get'>,
  flags: ProjectFlags,
  names: readonly string[],
  slot: number,
): Promise<string[]> {
  const services = await resolveServices(engine, flags, requireArguments(names, 'a service'));
  const tasks = await engine.get<TaskJson[]>('/tasks', { service: services.map(({ ID }) => ID) });
  const ids = tasks.filter(({ Slot }) => Slot === slot).map(({ ID }) => ID);
  if (ids.length > 0) return ids;
  throw new Error(`replica ${slot} of ${names.join(', ')} not found: see "shoal stack ps"`);
}
