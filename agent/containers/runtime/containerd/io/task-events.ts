import { randomUUID } from 'node:crypto';
import { EventsService } from '../../../../../shared/gen/containerd/events.ts';
import { TaskExit, TaskOOM } from '../../../../../shared/gen/containerd/task-events.ts';
import type { Timestamp } from '../../../../../shared/gen/containerd/types.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';

export type TaskEvent =
  /**
   * The subscription to containerd's events is active, and no later event will be missed. The receiver should now list
   * the current tasks.
   */
  | Readonly<{ kind: 'subscribed' }>
  /** A process has exited. `id` is the container ID for the init process and the exec ID otherwise. */
  | Readonly<{
      kind: 'exit';
      containerId: string;
      id: string;
      pid: number;
      exitCode: number;
      atMs: number;
    }>
  | Readonly<{ kind: 'oom'; containerId: string }>;

const MARK_TOPIC = '/shoal/mark';
const MARK_INTERVAL_MS = 25;

/**
 * Yields containerd's exit and OOM events. Throws if the connection breaks. containerd does not confirm a subscription,
 * so this publishes marker events until it receives one.
 */
export async function* taskEvents(
  client: ContainerdClient,
  signal: AbortSignal,
): AsyncGenerator<TaskEvent, void, void> {
  const mark = Buffer.from(randomUUID());
  const filters = ['/tasks/exit', '/tasks/oom', MARK_TOPIC].map(
    (topic) => `namespace==${client.namespace},topic=="${topic}"`,
  );
  const publish = () =>
    client
      .call(EventsService.publish, { topic: MARK_TOPIC, event: { typeUrl: 'mark', value: mark } })
      .catch(() => undefined); // If publishing fails, the subscription fails too and reports the error.
  const timer = setInterval(publish, MARK_INTERVAL_MS);
  let subscribed = false;
  try {
    for await (const { topic, event } of client.stream(
      EventsService.subscribe,
      { filters },
      { signal },
    )) {
      const value = event?.value ?? Buffer.alloc(0);
      if (topic === MARK_TOPIC && !subscribed && mark.equals(value)) {
        subscribed = true;
        clearInterval(timer);
        yield { kind: 'subscribed' };
      } else if (topic === '/tasks/exit') {
        const { containerId, id, pid, exitStatus, exitedAt } = TaskExit.decode(value);
        yield { kind: 'exit', containerId, id, pid, exitCode: exitStatus, atMs: toMs(exitedAt) };
      } else if (topic === '/tasks/oom') {
        yield { kind: 'oom', containerId: TaskOOM.decode(value).containerId };
      }
    }
  } finally {
    clearInterval(timer);
  }
}

/**
 * Converts a timestamp to whole Unix milliseconds. Returns 0 for an unset time, including Go's zero time, which is
 * before 1970.
 */
export function toMs(time: Timestamp | undefined): number {
  return time === undefined || time.seconds <= 0
    ? 0
    : time.seconds * 1000 + Math.floor(time.nanos / 1e6);
}
