// The production code that decides whether a server is the node that it seems. A planted bug loads an edited copy of it.

export { withCurrentAddress } from '../../../agent/cluster/node/addresses.ts';
export { IncarnationKeeper, watchIncarnation } from '../../../agent/cluster/node/incarnation.ts';
export { recordCopiedDisk } from '../../../manager/nodes/dispatcher/copied-disk.ts';
export { Dispatcher } from '../../../manager/nodes/dispatcher/dispatcher.ts';
export { announceAddresses } from '../../../manager/nodes/members/announce.ts';
export { Members } from '../../../manager/nodes/members/members.ts';
export { RaftNode } from '../../../manager/raft/node/node.ts';
