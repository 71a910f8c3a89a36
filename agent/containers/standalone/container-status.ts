import { ShoalError } from '../../../shared/errors.ts';
import type { Container, Runtime } from '../runtime/types.ts';

/** Reports whether a container has a process, which may be paused. */
export function isUp({ state }: Container): boolean {
  return state.status === 'running' || state.status === 'paused';
}

/** Returns a container with its current state. Throws `not-found` if it does not exist. */
export async function requireContainer(
  runtime: Pick<Runtime, 'get'>,
  id: string,
): Promise<Container> {
  const container = await runtime.get(id);
  if (container !== undefined) return container;
  throw new ShoalError('not-found', `No such container: ${id}`);
}
