import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { positiveInteger } from '../../command-line/arguments.ts';
import { ConnectionLostError } from '../../engine/io/connection.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { findTarget, UnknownTargetError } from '../../task/io/find-target.ts';
import { parseTaskReference, type Target } from '../../task/task-reference.ts';
import { selectsStack, type TaskFlags } from '../project-flags.ts';
import { fullReference } from '../service-names.ts';
import { findStack, requireStack, serviceNotFound } from './project.ts';

const NO_MANAGER = 503;

/**
 * Like `findTarget`, but also accepts the names of the project's services, as in `web.2`. The exact name of a service or
 * a container wins. A project that cannot be read matters only if the name matches nothing else.
 */
export async function findProjectTarget(
  engine: Engine,
  flags: TaskFlags,
  name: string,
): Promise<Target> {
  const index = positiveInteger('--index', flags.index);
  const text = index === 0 ? name : `${name}.${index}`;
  // Like `findTarget`, this works without a leader.
  const reader: Pick<Engine, 'get'> = {
    get: <T>(path: string, filters?: Readonly<Record<string, readonly string[]>>) =>
      engine.get<T>(path, filters).catch((error: unknown) => {
        if (!(error instanceof EngineError) || error.status !== NO_MANAGER) throw error;
        return engine.get<T>(`${path}?stale=1`, filters);
      }),
  };
  const { service } = parseTaskReference(text);
  if (selectsStack(flags)) {
    const stack = await requireStack(reader, flags);
    const services = await reader.get<ServiceJson[]>('/services');
    const full = fullReference(services, stack, text);
    if (full === undefined) throw serviceNotFound(services, stack, service);
    return findTarget(engine, full);
  }
  let full: string | undefined;
  let advice = 'For a name from a Compose file, change to its directory or pass --stack STACK';
  try {
    const stack = await findStack(reader, flags);
    if (stack !== undefined) {
      const services = await reader.get<ServiceJson[]>('/services');
      const isExact = services.some(({ Spec }) => Spec.Name === service);
      const member = isExact ? undefined : fullReference(services, stack, text);
      if (member !== undefined && !(await isContainerName(engine, text))) full = member;
      advice = `In this project, ${serviceNotFound(services, stack, service).message}`;
    }
  } catch (error) {
    // Without the list of services, it is unknown whether the name exists.
    if (error instanceof ConnectionLostError) throw error;
    advice = messageOf(error);
  }
  return findTarget(engine, full ?? text).catch((error: unknown) => {
    if (!(error instanceof UnknownTargetError) || full !== undefined) throw error;
    throw new Error(`${error.message}\n${advice}`);
  });
}

async function isContainerName(engine: Engine, name: string): Promise<boolean> {
  try {
    const { Name } = await engine.get<{ Name: string }>(
      `/containers/${encodeURIComponent(name)}/json`,
    );
    // A name such as `db` can also be the prefix of one or more container IDs.
    return Name === `/${name}`;
  } catch (error) {
    if (error instanceof EngineError) return false;
    throw error;
  }
}
