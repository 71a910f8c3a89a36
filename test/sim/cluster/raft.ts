import type { StateMachine } from '../../../manager/raft/client/consensus.ts';
import { ConsensusClient } from '../../../manager/raft/client/consensus-client.ts';
import type { RaftId } from '../../../manager/raft/core/types.ts';
import type { CompactionPolicy } from '../../../manager/raft/node/compaction.ts';
import { DEFAULT_TIMING, type NodeStart } from '../../../manager/raft/node/node-start.ts';
import type { PeerTransport, Pulse, TransportEvents } from '../../../manager/raft/node/ports.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { Parcel } from '../manager.ts';
import type { NodeDisk } from '../node-disk.ts';
import type { Process, World } from './world.ts';

/** Latency between the Raft thread and the main thread. */
const HOP_MS = 0.05;

export type RaftOptions = Readonly<{
  world: World;
  /** All managers, including this one. */
  managers: readonly Readonly<{ member: RaftMember }>[];
  process: Process;
  disk: NodeDisk;
  stateMachine: StateMachine;
  start: NodeStart;
  compaction: CompactionPolicy;
}>;

/** Starts the production Raft node and its client on a simulated disk and network. */
export function startRaft(options: RaftOptions): ConsensusClient {
  const { world, process: clock, disk, stateMachine, start, compaction } = options;
  let heardMs = Number.NEGATIVE_INFINITY;
  const pulse: Pulse = {
    heard: (silentMs) => {
      heardMs = clock.monotonicMs() - silentMs;
    },
    silentMs: () => clock.monotonicMs() - heardMs,
  };
  const common = { clock, pulse, defer: (fn: () => void) => void clock.after(0, fn) };
  const client: ConsensusClient = new ConsensusClient(
    { post: (batch) => void clock.after(HOP_MS, () => node.take(batch)) },
    { ...common, stateMachine, fatal: (error) => world.watch(clock.host, Promise.reject(error)) },
  );
  disk.ownedBy({
    before: () => undefined,
    after: () => undefined,
    later: (fn) => void clock.after(world.random.between(1, 60), fn),
  });
  const node = new world.code.RaftNode(
    { start, clusterId: 'sim', timing: DEFAULT_TIMING, compaction },
    {
      ...common,
      storage: disk,
      transport: transportOf(options),
      random: world.random.fork(),
      log: world.logOf(clock.host),
      post: (batch) => void clock.after(HOP_MS, () => client.take(batch)),
    },
  );
  node.start();
  return client;
}

function transportOf({ world, managers, process }: RaftOptions): PeerTransport {
  let events: TransportEvents | undefined;
  let peers: ReadonlyMap<RaftId, RaftMember> = new Map();
  const send = (to: RaftId, parcel: Parcel) => {
    const other = managers.find(({ member }) => member.raftId === to);
    const { raftAddress } = peers.get(to) ?? other?.member ?? {};
    if (other !== undefined && raftAddress === other.member.raftAddress)
      world.network.send(process.host, other.member.nodeId, parcel);
  };
  const receive = (parcel: Parcel) => {
    if (parcel.kind === 'message') events?.message(parcel.message);
    if (parcel.kind === 'snapshot-sent') events?.snapshotSent(parcel.to, parcel.ok);
    if (parcel.kind !== 'snapshot') return;
    const { message, chunks } = parcel;
    const sink = events?.receiveSnapshot(message);
    for (const chunk of chunks) sink?.write(chunk);
    void sink?.commit().then(() => {
      events?.message(message);
      send(message.from, { kind: 'snapshot-sent', to: message.to, ok: true });
    });
  };
  world.network.attach(process.host, (_from, parcel) => process.after(0, () => receive(parcel)));
  return {
    start: (_self, given) => {
      events = given;
    },
    send: (message) => send(message.to, { kind: 'message', message }),
    sendSnapshot: (message, body) => {
      send(message.to, { kind: 'snapshot', message, chunks: [...body] });
      process.after(800, () => events?.snapshotSent(message.to, false));
    },
    flush: () => undefined,
    setPeers: (given) => {
      peers = given;
    },
    refuseUnversioned: () => undefined,
    notifyRemoved: () => undefined,
    close: () => Promise.resolve(),
  };
}
