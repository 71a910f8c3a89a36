import type { VolumeChange } from '../volume/types.ts';
import type { NewEvent } from './events.ts';

/** Returns Docker's event for a volume that was created or removed. */
export function volumeEvent({ action, volume }: VolumeChange): NewEvent {
  return { type: 'volume', action, actorId: volume.name, attributes: { driver: volume.driver } };
}
