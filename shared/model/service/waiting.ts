import type { ServiceJson } from '../../docker/api/swarm.ts';
import { isAvailabilityRefusal, updateJsonReason } from '../../reasons/read.ts';

/** Returns why the running update or rollback of a service cannot stop its next task, or undefined if it can. */
export function updateObstacle({ UpdateStatus }: ServiceJson): string | undefined {
  const { State, Message = '' } = UpdateStatus ?? {};
  const isRunning = State === 'updating' || State === 'rollback_started';
  return isRunning && isAvailabilityRefusal(updateJsonReason(UpdateStatus)) ? Message : undefined;
}
