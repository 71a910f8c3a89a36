import type { NetworkChange } from '../../network/bridge/types.ts';
import type { NewEvent } from './events.ts';

type NamedChange = Pick<NetworkChange, 'action' | 'containerId'> &
  Readonly<{ network: Readonly<{ id: string; name: string; driver: string }> }>;

/** Returns a network event in Docker's format. */
export function networkEvent({ action, network, containerId }: NamedChange): NewEvent {
  const container = containerId === undefined ? {} : { container: containerId };
  const attributes = { ...container, name: network.name, type: network.driver };
  return { type: 'network', action, actorId: network.id, attributes };
}
