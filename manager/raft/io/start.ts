import { Worker } from 'node:worker_threads';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { systemClock } from '../../../shared/io/system.ts';
import type { Log, LogLevel } from '../../../shared/log.ts';
import type { IdentitySource, TlsIdentity } from '../../../shared/pki/identity.ts';
import type { MovedPeers } from '../../../shared/process/manager-start.ts';
import type { StateMachine } from '../client/consensus.ts';
import { ConsensusClient } from '../client/consensus-client.ts';
import { type CompactionPolicy, DEFAULT_COMPACTION } from '../node/compaction.ts';
import {
  DEFAULT_TIMING,
  type NodeConfig,
  type NodeStart,
  type NodeTiming,
} from '../node/node-start.ts';
import { buffersOf, type FromNode, type ToNode } from '../node/protocol.ts';
import type { RunningNode } from './run-node.ts';
import { SharedPulse } from './shared-pulse.ts';

export type ConsensusStart =
  /** Starts a new cluster with the state machine's current state at `index`, which defaults to 1. */
  | Readonly<{ kind: 'bootstrap'; member: RaftMember; index?: number }>
  | Readonly<{ kind: 'join'; member: RaftMember; members: readonly RaftMember[] }>
  | Readonly<{ kind: 'restart' }>
  | Readonly<{ kind: 'force-new'; member: RaftMember }>;

export type ConsensusOptions = Readonly<{
  /** The log's directory. It is created if necessary. */
  directory: string;
  /** The key encryption key, if autolock is enabled. It is not stored on disk. */
  kek?: Uint8Array;
  /** The host:port on which to accept other members, usually 0.0.0.0:7946. */
  listen: string;
  /** The host:port at which peers can reach this member. Defaults to its address in the Raft membership. */
  advertise?: string;
  movedPeers?: MovedPeers | undefined;
  identity: IdentitySource;
  start: ConsensusStart;
  stateMachine: StateMachine;
  log: Log;
  /** Called after an unrecoverable failure of Raft or the state machine. It must exit the process. */
  fatal: (error: Error) => void;
  timing?: NodeTiming;
  compaction?: CompactionPolicy;
  readTimeoutMs?: number;
  logLevel?: LogLevel;
}>;

/** The worker thread's startup data. */
export type WorkerInput = Readonly<{
  folder: string;
  kek: Uint8Array | undefined;
  listen: string;
  advertise: string | undefined;
  movedPeers: MovedPeers | undefined;
  identity: TlsIdentity;
  logLevel: LogLevel;
  pulse: SharedArrayBuffer;
}>;
export type ToWorker =
  | Readonly<{ kind: 'config'; config: NodeConfig }>
  | Readonly<{ kind: 'batch'; batch: readonly ToNode[] }>
  | Readonly<{ kind: 'identity'; identity: TlsIdentity }>;

/** The worker's heap holds little besides the log's tail. A small young generation keeps its memory use flat. */
const WORKER_LIMITS = { maxOldGenerationSizeMb: 384, maxYoungGenerationSizeMb: 4 };

/**
 * Starts Raft in a worker thread, so that garbage collection or long tasks on the main thread cannot delay heartbeats.
 * Resolves once the log is loaded and the state is restored from its snapshot. `start` can be a promise, so that the
 * thread loads its code while a new manager asks to join.
 *
 * Throws ShoalError `failed-precondition` if the address is in use, or if the log is corrupt or belongs to another
 * member, another cluster or a removed member.
 */
export async function startWorkerConsensus(
  options: Omit<ConsensusOptions, 'start'> &
    Readonly<{ start: ConsensusStart | Promise<ConsensusStart> }>,
): Promise<ConsensusClient> {
  const pulse = new SharedPulse();
  const input: WorkerInput = {
    folder: options.directory,
    kek: options.kek,
    listen: options.listen,
    advertise: options.advertise,
    movedPeers: options.movedPeers,
    identity: options.identity.current(),
    logLevel: options.logLevel ?? 'info',
    pulse: pulse.memory,
  };
  const worker = new Worker(new URL('./worker.ts', import.meta.url), {
    workerData: input,
    resourceLimits: WORKER_LIMITS,
    name: 'raft',
  });
  const post = (message: ToWorker, transfer: ArrayBuffer[] = []) =>
    worker.postMessage(message, transfer);
  const client = new ConsensusClient(
    { post: (batch) => post({ kind: 'batch', batch }, buffersOf(batch)) },
    clientPorts(options, pulse, () => client.started),
  );
  const stopFollowing = options.identity.onChange((identity) =>
    post({ kind: 'identity', identity }),
  );
  worker.on('message', (batch: readonly FromNode[]) => client.take(batch));
  worker.on('error', (error) => client.take([{ kind: 'fatal', error: fatalOf(error) }]));
  worker.on('exit', () => {
    stopFollowing();
    client.ended(new ShoalError('unavailable', 'the Raft worker thread has exited'));
  });
  const configure = async () => {
    post({ kind: 'config', config: configOf({ ...options, start: await options.start }) });
  };
  try {
    await Promise.all([configure(), client.started]);
  } catch (error) {
    await worker.terminate();
    throw error;
  }
  return client;
}

/** Starts Raft on the calling thread. Use it in tests, or if memory matters more than timely heartbeats. */
export async function startInlineConsensus(options: ConsensusOptions): Promise<ConsensusClient> {
  // Import lazily, so that the main thread does not load the node's modules when a worker is used.
  const { runNode } = await import('./run-node.ts');
  let running: RunningNode | undefined;
  const pulse = new SharedPulse();
  const inbox: ToNode[][] = [];
  const client = new ConsensusClient(
    {
      post: (batch) => {
        if (running === undefined) inbox.push([...batch]);
        else running.take(batch);
      },
    },
    clientPorts(options, pulse, () => client.started),
  );
  running = await runNode(
    {
      directory: options.directory,
      kek: options.kek,
      listen: options.listen,
      advertise: options.advertise,
      movedPeers: options.movedPeers,
      config: configOf(options),
      identity: options.identity,
      log: options.log,
      pulse,
    },
    // Deliver asynchronously, as a worker would.
    (batch) => setImmediate(() => client.take(batch)),
  );
  for (const batch of inbox) running.take(batch);
  await client.started;
  return client;
}

function configOf(options: ConsensusOptions): NodeConfig {
  const { start } = options;
  const nodeStart: NodeStart =
    start.kind === 'bootstrap'
      ? { ...start, state: [...options.stateMachine.snapshot()].map((one) => new Uint8Array(one)) }
      : start;
  return {
    start: nodeStart,
    clusterId: options.identity.current().holder.clusterId,
    timing: options.timing ?? DEFAULT_TIMING,
    compaction: options.compaction ?? DEFAULT_COMPACTION,
  };
}

function clientPorts(
  options: Omit<ConsensusOptions, 'start'>,
  pulse: SharedPulse,
  started: () => Promise<string>,
) {
  return {
    stateMachine: options.stateMachine,
    clock: systemClock,
    pulse,
    defer: (fn: () => void) => void setImmediate(fn),
    // A failure during startup rejects the start call instead. Entries can fail in the batch that completes the start.
    fatal: (error: Error) =>
      void started().then(
        () => options.fatal(error),
        () => undefined,
      ),
    ...(options.readTimeoutMs === undefined ? {} : { readTimeoutMs: options.readTimeoutMs }),
  };
}

function fatalOf(error: unknown) {
  return {
    code: 'internal' as const,
    message: `Raft failed: ${messageOf(error)}`,
    leader: undefined,
  };
}
