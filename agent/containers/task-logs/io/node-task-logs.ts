import { stat } from 'node:fs/promises';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { LogFile } from '../../runtime/streams/io/log-file.ts';
import { openFiles } from '../../runtime/streams/io/log-files.ts';
import type { Runtime } from '../../runtime/types.ts';
import { taskLogOf } from '../record.ts';
import type { TaskLog, TaskLogs } from '../types.ts';
import type { KeptLogs } from './kept-logs.ts';

type Containers = Pick<Runtime, 'list'> & { logDirectoryOf(id: string): string };

/**
 * Combines the logs of existing containers with the kept logs. A log can move from its container to the store at any
 * time, but never back, so each method looks at the container first.
 */
export class NodeTaskLogs implements TaskLogs {
  readonly #runtime: Containers;
  readonly #kept: KeptLogs;

  constructor(runtime: Containers, kept: KeptLogs) {
    this.#runtime = runtime;
    this.#kept = kept;
  }

  async list(): Promise<TaskLog[]> {
    const existing = (await this.#runtime.list()).flatMap((each) => taskLogOf(each) ?? []);
    const all = [...existing, ...(await this.#kept.list())];
    return [...new Map(all.map((log) => [log.containerId, log])).values()];
  }

  async open(containerId: string, after?: LogFile): Promise<LogFile[]> {
    const files = await openFiles(this.#runtime.logDirectoryOf(containerId), after);
    if (!(await this.#isKept(containerId))) return files;
    await Promise.all(files.map((file) => file.close()));
    return openFiles(this.#kept.directoryOf(containerId), after);
  }

  async #isKept(containerId: string): Promise<boolean> {
    const found = await stat(this.#kept.directoryOf(containerId)).catch(ifNotFound(undefined));
    return found !== undefined;
  }
}
