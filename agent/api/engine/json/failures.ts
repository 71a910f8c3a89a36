import type { FailedSlotJson, FailuresJson } from '../../../../shared/docker/api/advice.ts';
import type {
  FailedSlot,
  GetServiceFailuresResponse,
} from '../../../../shared/gen/shoal/v1/advice.ts';
import { TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { signalOfExitCode } from '../../../../shared/model/container/signal.ts';
import { failureCause } from '../../../../shared/model/service/task-failure.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import { rfc3339 } from './meta.ts';

/** Returns the response of `GET /services/{id}/failures`, without the log. */
export function failuresJson(found: GetServiceFailuresResponse, nowMs: number): FailuresJson {
  return {
    ServiceID: found.serviceId,
    ServiceName: found.serviceName,
    Now: rfc3339(nowMs),
    Failures: found.failures,
    Truncated: found.truncated,
    Slots: found.slots.map(slotJson),
    MoreSlots: found.moreSlots,
  };
}

function slotJson(slot: FailedSlot): FailedSlotJson {
  const status = slot.status ?? TaskStatus.fromPartial({});
  const cause = failureCause(status);
  const hasExited = cause !== 'rejected' && cause !== 'error';
  const exitCode = hasExited ? (status.container?.exitCode ?? 0) : undefined;
  const signal = signalOfExitCode(exitCode ?? 0);
  return {
    TaskID: slot.taskId,
    Name: slot.name,
    Hostname: slot.hostname,
    At: rfc3339(status.atMs),
    Cause: cause,
    ...(exitCode !== undefined && { ExitCode: exitCode }),
    ...(signal !== undefined && { Signal: signal }),
    ...(slot.memoryLimitBytes > 0 && { MemoryLimitBytes: slot.memoryLimitBytes }),
    Error: status.err,
    ...reasonField(taskReason(status)),
    Failures: slot.failures,
    Outcome: slot.outcome,
    ...(slot.nextAttemptAtMs > 0 && {
      BackoffMs: slot.backoffMs,
      NextAttempt: rfc3339(slot.nextAttemptAtMs),
    }),
  };
}
