import type { RaftId } from '../../../manager/raft/core/types.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';

/** Test members, each named by one letter. */
export const id = (letter: string) => letter.repeat(25) as RaftId;

export const member = (letter: string): RaftMember => ({
  raftId: id(letter),
  nodeId: `node-${letter}`,
  address: `${letter}:2377`,
  raftAddress: `${letter}:7946`,
});
