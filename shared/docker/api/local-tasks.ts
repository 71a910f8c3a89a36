import type { ReasonJson } from '../../reasons/encoding.ts';
import type { Integer, Timestamp } from './common.ts';

/** The response of `GET /local-tasks`, which has only what the host observes by itself. */
export type LocalTasksJson = Readonly<{
  /** The host's time. */
  Now: Timestamp;
  Node: Readonly<{
    ID: string;
    Hostname: string;
    Role: 'manager' | 'worker';
    Address: string;
    EngineVersion: string;
  }>;
  /** When the host lost its session with the managers, or when shoald started if it has had none. Absent during a session. */
  DisconnectedAt?: Timestamp;
  /** The other nodes that the host's networks had at its last contact with a manager. Their state is unknown. */
  Peers: readonly Readonly<{ ID: string; Hostname: string; Address: string }>[];
  /** The host's warnings, such as routes that wait for a leader. Empty for a caller with a scope, because they can name any service. */
  Warnings: readonly string[];
  /** The host's tasks that the caller is allowed to read, without those that have ended as intended. */
  Tasks: readonly LocalTaskJson[];
}>;

export type LocalTaskJson = Readonly<{
  ID: string;
  /** The service's name and the slot, such as `shop_web.2`. */
  Name: string;
  ServiceID: string;
  Stack?: string;
  /** A task is `running` only while it accepts traffic. It is `unready` while its process runs without that. */
  State: 'waiting' | 'starting' | 'unready' | 'running' | 'complete' | 'stopped' | 'failed';
  /** The number of times that the host has restarted the task's container. */
  Restarts: Integer;
  /** Why the task waits, is not ready or has ended. Empty if there is no such reason. */
  Detail: string;
  /** The code of `Detail`, if it has one. */
  Reason?: ReasonJson;
}>;
