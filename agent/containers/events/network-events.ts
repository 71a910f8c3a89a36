import type { NamedNetworkChange } from '../../network/bridge/types.ts';
import type { NewEvent } from './events.ts';

/** Returns a network event in Docker's format. */
export function networkEvent({ action, network, containerId }: NamedNetworkChange): NewEvent {
  const container = containerId === undefined ? {} : { container: containerId };
  const attributes = { ...container, name: network.name, type: network.driver };
  return { type: 'network', action, actorId: network.id, attributes };
}
