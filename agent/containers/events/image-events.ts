import { familiarName, parseReference } from '../../../shared/docker/reference.ts';
import type { EventBus } from './events.ts';

/** Publishes the events of a finished build: `create` for the image, and `tag` for each name. */
export function publishBuilt(
  events: Pick<EventBus, 'publish'>,
  imageId: string,
  names: readonly string[],
): void {
  const publish = (action: string, name: string) =>
    events.publish({ type: 'image', action, actorId: imageId, attributes: { name } });
  publish('create', imageId);
  for (const name of names) publish('tag', familiarName(parseReference(name)));
}
