import type { ImageUser } from '../../image/types.ts';
import type { Runtime } from '../runtime/types.ts';

/** Returns a function that finds a container that uses an image. It prefers a running container. */
export async function imageUsers(
  runtime: Pick<Runtime, 'list'>,
): Promise<(imageId: string) => ImageUser | undefined> {
  const users = new Map<string, ImageUser>();
  for (const { config, state } of await runtime.list()) {
    const isRunning = state.status === 'running' || state.status === 'paused';
    if (isRunning || !users.has(config.imageId)) {
      users.set(config.imageId, { id: config.id, isRunning });
    }
  }
  return (imageId) => users.get(imageId);
}
