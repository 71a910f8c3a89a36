import { parseJson } from '../../../shared/json/fields.ts';
import { isBoolean, isNumber, isString, objectWith, recordOf } from '../../../shared/json/shape.ts';
import {
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  TASK_ID_LABEL,
  TASK_NAME_LABEL,
} from '../../../shared/labels/names.ts';
import type { Container } from '../runtime/types.ts';
import type { TaskLog } from './types.ts';

/** The stored description of a log whose container has been removed. */
export type KeptLog = TaskLog &
  Readonly<{
    untilMs: number;
    /** The disk space and the inodes that the log's directory uses. */
    sizeBytes: number;
    inodes: number;
  }>;

const KEPT_LOG_SCHEMA = objectWith({
  containerId: isString,
  taskId: isString,
  taskName: isString,
  slot: isString,
  serviceId: isString,
  serviceName: isString,
  serviceLabels: recordOf(isString),
  stack: isString,
  tty: isBoolean,
  fromMs: isNumber,
  untilMs: isNumber,
  isRunning: isBoolean,
  sizeBytes: isNumber,
  inodes: isNumber,
});

/** Returns undefined for a damaged record. */
export function decodeKeptLog(text: string): KeptLog | undefined {
  const json = parseJson(text);
  return KEPT_LOG_SCHEMA(json) ? (json as KeptLog) : undefined;
}

/**
 * Describes a container's log. Returns undefined if the container has no log or is not a task's. A standalone container
 * is never a task's, whatever its labels are.
 */
export function taskLogOf({ config, state }: Container): TaskLog | undefined {
  const {
    [TASK_ID_LABEL]: taskId,
    [TASK_NAME_LABEL]: taskName = config.name,
    [SERVICE_ID_LABEL]: serviceId = '',
    [SERVICE_NAME_LABEL]: serviceName = '',
  } = config.labels;
  if (taskId === undefined || config.standalone !== undefined || config.logDriver === 'none')
    return undefined;
  const { serviceLabels = {} } = config;
  return {
    containerId: config.id,
    taskId,
    taskName,
    slot: taskName.split('.').at(-2) ?? '',
    serviceId,
    serviceName,
    serviceLabels,
    stack: serviceLabels[STACK_LABEL] ?? '',
    tty: config.tty,
    fromMs: config.createdAtMs,
    untilMs: undefined,
    isRunning: state.status === 'running' || state.status === 'paused',
  };
}
