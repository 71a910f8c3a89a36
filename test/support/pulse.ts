import type { Pulse } from '../../manager/raft/node/ports.ts';

/** A no-op Pulse for tests that do not depend on the time since the last contact with the leader. */
export const noPulse: Pulse = {
  heard: () => undefined,
  silentMs: () => Number.POSITIVE_INFINITY,
};
