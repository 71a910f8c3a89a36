import type { ServiceJson } from '../../docker/api/swarm.ts';

/** Reports whether a reason from the managers comes from the availability rule. Those reasons name their override. */
export function isAvailabilityReason(reason: string): boolean {
  return reason.includes('--allow-downtime');
}

/** Returns why the running update or rollback of a service cannot stop its next task, or undefined if it can. */
export function updateObstacle({ UpdateStatus }: ServiceJson): string | undefined {
  const { State, Message = '' } = UpdateStatus ?? {};
  const isRunning = State === 'updating' || State === 'rollback_started';
  return isRunning && isAvailabilityReason(Message) ? Message : undefined;
}

/** Returns the end of the status message of a canary that waits for the operator. Clients recognize that state by it. */
export function promotionHint(service: string, group = 'rollout'): string {
  return `use "shoal ${group} promote ${service}" to update the rest, or "shoal ${group} abort ${service}"`;
}

/** Reports whether a status message ends with the hint. Managers before version 0.4.0 name the commands of `service`. */
export function hasPromotionHint(message: string, service: string): boolean {
  return ['rollout', 'service'].some((group) => message.endsWith(promotionHint(service, group)));
}
