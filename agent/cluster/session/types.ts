import type { TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type {
  Assignments,
  AttachNetworkRequest,
  AttachNetworkResponse,
  DetachNetworkRequest,
  LogSubscriptionChange,
  ServiceImages,
  SessionUpdate,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LogMessage } from '../../../shared/gen/shoal/v1/logs.ts';
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import type { WatchedNodes } from '../../network/paths/prober.ts';

/** Receives messages from the managers. Calls are made one at a time, in order. */
export interface SessionHandler {
  /**
   * Called when the assignments change. A `complete` message replaces all of them, and its chunks are already joined.
   */
  assignments(change: Assignments): void;
  update(update: SessionUpdate): void;
  logs(change: LogSubscriptionChange): void;
  /** Called with each message about the images that services need. */
  images?(message: ServiceImages): void;
  /**
   * Reports the latest time, on the host's monotonic clock, at which the leader is known to have seen this node alive.
   */
  seen?(atMs: number): void;
  /** Called with the nodes whose hosts the manager wants to have probed. `AgentSession.responding` takes the results for the missing ones. */
  probe?(nodes: WatchedNodes): void;
  /** Called with true after the manager's welcome, and with false when the stream is lost. */
  connected(isConnected: boolean): void;
  /** Called on each connection attempt for which a manager reports that this node was removed from the cluster. */
  onRemoved?(): void;
  /** Called on each connection attempt for which a manager rejects this node's certificate. */
  refused?(): void;
  /** Called on each connection attempt for which a manager reports that another server has taken this node's place. */
  superseded?(): void;
}

/**
 * The agent's connection to the managers. It keeps one session open, reconnects to any known manager with backoff, and
 * resends unacknowledged statuses.
 */
export interface Session {
  /**
   * Queues a task status. Only the latest status per task is kept. Statuses are sent in batches until they are
   * acknowledged.
   */
  report(change: TaskStatusChange): void;
  describe(description: NodeDescription): void;
  applied(revision: number): void;
  /** Reports why the data plane cannot apply changes. An empty string clears the fault. */
  networkFault(reason: string): void;
  /**
   * Sends load samples on a best-effort basis. They are dropped without a session, and only the newest are kept during
   * a backlog.
   */
  sample(samples: TaskSamples): void;
  /**
   * Streams log lines to the manager for a log subscription. `isResumed` means that the lines continue after the
   * position recorded in the subscription.
   */
  publishLogs(
    subscriptionId: string,
    batches: AsyncIterable<readonly LogMessage[]>,
    isResumed: boolean,
    signal: AbortSignal,
  ): Promise<void>;
  /**
   * Asks the managers to attach a standalone container to a cluster network. Throws `unavailable` without a session.
   */
  attachNetwork(request: AttachNetworkRequest): Promise<AttachNetworkResponse>;
  detachNetwork(request: DetachNetworkRequest): Promise<void>;
  /**
   * Notifies the managers that this node is leaving. Returns when the manager has processed that, or after one second.
   */
  goodbye(reason: string): Promise<void>;
  close(): Promise<void>;
}
