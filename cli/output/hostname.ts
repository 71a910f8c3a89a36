import type { NodeJson } from '../../shared/docker/api/swarm.ts';

/** Returns a node's hostname, or its ID if it has never connected. */
export function hostnameOf({ Description, ID }: NodeJson): string {
  return Description.Hostname || ID;
}
