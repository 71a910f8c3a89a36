import test from 'ava';
import { withReadyTime } from '../../../../manager/model/services/ready-time.ts';
import { TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';

const running = (atMs: number, healthy: boolean) =>
  TaskStatus.fromPartial({ state: TaskState.RUNNING, atMs, healthy });

test('withReadyTime() keeps the time of the first ready status while the task runs', (t) => {
  const failed = TaskStatus.fromPartial({ state: TaskState.FAILED, atMs: 6 });
  let stored: TaskStatus | undefined;
  const times = [
    running(1, false),
    running(2, true),
    running(3, true),
    running(4, false),
    running(5, true),
    failed,
  ].map((status) => {
    stored = withReadyTime(status, stored);
    return stored.readyAtMs;
  });
  t.deepEqual(times, [undefined, 2, 2, 2, 2, undefined]);
});
