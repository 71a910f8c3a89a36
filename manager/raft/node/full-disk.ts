import type { FromNode, PlainError, ToNode } from './protocol.ts';

export const NO_ROOM_WORDS =
  "no space left on the disk of this manager's Raft log: free some space, or use another manager";
const NO_ROOM: PlainError = {
  code: 'resource-exhausted',
  message: NO_ROOM_WORDS,
  leader: undefined,
};

/** Returns the rejection for a request that needs disk space, or undefined if the request works on a full disk. */
export function refusedForRoom(message: ToNode): FromNode | undefined {
  switch (message.kind) {
    case 'propose': {
      const { firstId, lengths } = message;
      return { kind: 'failed', firstId, count: lengths.length, error: NO_ROOM };
    }
    case 'add-member':
    case 'remove-member':
      return { kind: 'failed', firstId: message.id, count: 1, error: NO_ROOM };
    default:
      return undefined;
  }
}
