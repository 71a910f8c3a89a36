import type { FromNode, PlainError, ToNode } from './protocol.ts';

export const DISK_FULL_MESSAGE =
  "no space left on the disk of this manager's Raft log: free some space, or use another manager";
const DISK_FULL: PlainError = {
  code: 'resource-exhausted',
  message: DISK_FULL_MESSAGE,
  leader: undefined,
};

/** Returns the rejection for a request that needs disk space, or undefined if the request works on a full disk. */
export function diskFullRejection(message: ToNode): FromNode | undefined {
  switch (message.kind) {
    case 'propose': {
      const { firstId, lengths } = message;
      return { kind: 'failed', firstId, count: lengths.length, error: DISK_FULL };
    }
    case 'add-member':
    case 'remove-member':
      return { kind: 'failed', firstId: message.id, count: 1, error: DISK_FULL };
    default:
      return undefined;
  }
}
