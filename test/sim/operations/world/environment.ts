// The interfaces through which the models reach each other. `world.ts` connects them.

import type { AuditTrail } from '../../../../manager/api/audit/audit-log.ts';
import type { Control } from '../../../../manager/api/control/control.ts';
import type { Autoscaler } from '../../../../manager/autoscaler/autoscaler.ts';
import type { ExternalReader } from '../../../../manager/autoscaler/sources.ts';
import type { OpenDns } from '../../../../manager/integrations/dns/provider.ts';
import type { OpenSink } from '../../../../manager/integrations/events/sink.ts';
import type { TrafficMonitor } from '../../../../manager/integrations/traffic/monitor.ts';
import type { LeaderLiveness } from '../../../../manager/nodes/dispatcher/leader-liveness.ts';
import type { HostProgram } from '../../../../manager/operations/host-pool/program.ts';
import type { Consensus } from '../../../../manager/raft/client/consensus.ts';
import type { CsiController } from '../../../../manager/scheduling/volumes/controller.ts';
import type { LeaderPorts } from '../../../../manager/server/leader/loops.ts';
import type { Store } from '../../../../manager/store/store.ts';
import type { ChangeBatch, Writer } from '../../../../manager/store/types.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type {
  Node,
  NodeContents,
  NodeDescription,
  Task,
  TaskState,
  TaskStatus,
  Volume,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import type { Log } from '../../../../shared/log.ts';
import type { PlanKind } from '../../../../shared/maintenance/plan.ts';
import type { NodeGet, NodeResponse } from '../../../../shared/volumes/node-report.ts';
import type { SeededRandom } from '../../random.ts';
import type * as production from '../code.ts';
import type { Disk } from './disk.ts';
import type { Journal } from './journal.ts';

export type Code = typeof production;

/** The outcome of a write. After `crash`, the write is lost. After `commit-and-crash`, it is applied. */
export const WRITE_FAULTS = ['crash', 'commit-and-crash', 'reject', 'lose-answer'] as const;
export type WriteFault = (typeof WRITE_FAULTS)[number];

/** `author` is a leader loop, `control` for requests and releases, or a model. */
export type Write = Readonly<{ author: string; actions: readonly StoreAction[] }>;

/** The behavior of a task's program. Without `end`, it runs until it is stopped. */
export type Behavior = Readonly<{
  pullMs: number;
  readyMs: number;
  stopMs: number;
  /** The files of binds that the task reports as not updated. */
  keptFiles?: TaskStatus['keptFiles'];
  /** Whether the program writes data outside its mounts once it is ready. */
  hasFiles?: boolean;
  end?: Readonly<{ state: TaskState; afterMs: number }> | undefined;
}>;

/** The leader's components that the operator and the agents call. */
export type Leader = Readonly<{
  account: LeaderPorts['account'];
  control: Control;
  audit: AuditTrail;
  liveness: LeaderLiveness;
  traffic: TrafficMonitor;
  autoscaler: Autoscaler;
  /** The names of the leader's loops. */
  loops: readonly string[];
  /** Writes the reports of agents. */
  writer: Writer;
}>;

export type BackupPorts = Pick<
  LeaderPorts,
  'openStore' | 'getFromNode' | 'seal' | 'uncompress' | 'verify' | 'verifyImages' | 'backUpImages'
>;

/** A host, as the other models see it. `host.ts` documents the members. */
export interface Machine {
  readonly id: string;
  readonly raftId: string;
  readonly address: string;
  readonly disk: Disk;
  readonly tasks: {
    readonly running: Task[];
    usersOf(volume: string): Task[];
    kill(selects?: (task: Task) => boolean): void;
  };
  readonly isOn: boolean;
  readonly hasDaemon: boolean;
  readonly isConnected: boolean;
  /** Whether a manager takes part in Raft. */
  readonly isVoting: boolean;
  readonly isDestroyed: boolean;
  readonly hasFailed: boolean;
  readonly description: NodeDescription;
  changedAtMs: number;
  reportsContents: boolean;
  describe(change: Partial<NodeDescription>): void;
  pull(image: string): boolean;
  wake(): void;
  destroy(): void;
}

export interface Observer {
  proposed?(write: Write): void;
  committed?(batch: ChangeBatch, write: Write): void;
  /** Called when the leader receives a heartbeat. */
  heard?(host: Machine): void;
  /** Called before each start of a container. */
  starting?(host: Machine, task: Task): void;
  /** Called when a run has ended, and the node is going to start the container again. The first run has the number 0. */
  exited?(host: Machine, task: Task, run: number): void;
  /** Called before a plan restarts a host or its daemon. */
  restarting?(host: Machine, kind: PlanKind): void;
  /** Called before the provider deletes a host of the pool. */
  deleting?(host: Machine): void;
  /** Called after the store was replaced by a backup. */
  restored?(): void;
}

/** The world, as its models see it. `world.ts` documents the members. */
export interface Environment {
  /** Returns what the agent of a host would report about its storage. */
  contentsOf(host: Machine): NodeContents;
  readonly code: Code;
  readonly clock: Clock;
  readonly nowMs: number;
  readonly random: SeededRandom;
  readonly log: Log;
  readonly journal: Journal;
  readonly observers: readonly Observer[];
  readonly audited: string[];
  readonly firstPasses: Readonly<{ volume: string; users: readonly string[] }>[];
  readonly firstPassMs: number;

  readonly store: Store;
  readonly managers: readonly Machine[];
  readonly term: (Consensus & { readonly signal: AbortSignal }) | undefined;
  readonly leader: Leader | undefined;
  apply(data: Uint8Array, write: Write): number;
  commit(author: string, actions: readonly StoreAction[]): void;
  changeLeader(): void;

  readonly ledger: { acknowledged: Map<string, number>; write(host: Machine, task: Task): void };
  readonly backups: { readonly ports: BackupPorts };
  readonly usage: { inspect(nodeId: string, path: string): NodeResponse | undefined };
  readonly provider: HostProgram;
  readonly outside: Readonly<{ metrics: ExternalReader; openSink: OpenSink; probe: NodeGet }>;
  readonly zone: { readonly open: OpenDns; addressesOf(host: string): string[] };
  readonly replicated: {
    mounted(volumeId: string, nodeId: string): { lastWrite: number } | undefined;
    claimed(volumeId: string, nodeId: string): { lastWrite: number };
    volumesOf(task: Task): Volume[];
  };
  readonly storage: {
    readonly controller: CsiController;
    isPublished(task: Task): boolean;
    releasesOf(host: Machine): (() => Promise<void>)[];
  };
  host(id: string): Machine;
  reach(id: string): Machine;
  addHost(actionsOf: (node: Node) => StoreAction[]): Machine;
  connectionChanged(host: Machine): void;
  sendDigest(): void;

  delayMs(): number;
  fault(chance: number): boolean;
  behaviorOf(task: Task): Behavior;
  faultOf(write: Write): WriteFault | undefined;
  latencyOf(write: Write): number | undefined;
  reached(point: string): void;
  holdFirstPass(): Promise<void> | undefined;
  fail(rule: string, detail: string): void;
  watch(work: Promise<unknown>): void;
}
