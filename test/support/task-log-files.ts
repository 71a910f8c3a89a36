import { appendFileSync, existsSync, mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { NodeSearch } from '../../agent/api/task-logs/io/node-search.ts';
import { openFiles } from '../../agent/containers/runtime/streams/io/log-files.ts';
import type { TaskLog } from '../../agent/containers/task-logs/types.ts';
import { systemClock } from '../../shared/io/system.ts';

type Line = Readonly<{ atMs?: number; stream?: 'stdout' | 'stderr'; flag?: 'F' | 'P' | 'E' }>;

/** Returns a line in the format of the log helper. */
export function storedLine(
  text: string | Buffer,
  { atMs = Date.now(), stream = 'stdout', flag = 'F' }: Line = {},
): Buffer {
  const at = new Date(atMs).toISOString().replace('Z', '000000Z');
  return Buffer.concat([`${at} ${stream} ${flag} `, text, '\n'].map((part) => Buffer.from(part)));
}

/** The task logs of one node, as real files that a test writes. */
export class TaskLogFiles {
  readonly #directory: string;
  /** The listed logs, by task ID. */
  readonly logs = new Map<string, TaskLog>();
  readonly search: NodeSearch = new NodeSearch(
    {
      list: async () => [...this.logs.values()],
      open: (id, after) => openFiles(join(this.#directory, id), after),
    },
    systemClock,
  );

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Adds the log of a task. It is running unless `untilMs` is set. The stack is the service's name up to an underscore. */
  add(taskId: string, serviceName: string, fields: Partial<TaskLog> = {}) {
    const directory = join(this.#directory, taskId);
    const path = (number: number) => join(directory, number === 0 ? 'log' : `log.${number}`);
    mkdirSync(directory, { recursive: true });
    const log: TaskLog = {
      containerId: taskId,
      taskId,
      taskName: `${serviceName}.1.${taskId}`,
      slot: '1',
      serviceId: `id-of-${serviceName}`,
      serviceName,
      serviceLabels: {},
      stack: /^(.*?)_/.exec(serviceName)?.[1] ?? '',
      tty: false,
      fromMs: 0,
      untilMs: undefined,
      isRunning: fields.untilMs === undefined,
      ...fields,
    };
    this.logs.set(taskId, log);
    return {
      directory,
      write: (text: string | Buffer, line?: Line) =>
        appendFileSync(path(0), storedLine(text, line)),
      append: (bytes: Buffer) => appendFileSync(path(0), bytes),
      rotate(files = 5) {
        for (let number = files - 1; number > 0; number--) {
          if (existsSync(path(number - 1))) renameSync(path(number - 1), path(number));
        }
        appendFileSync(path(0), '');
      },
      end: () => this.logs.set(taskId, { ...log, untilMs: Date.now(), isRunning: false }),
    };
  }
}
