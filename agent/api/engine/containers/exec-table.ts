import { ShoalError } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import type { Random } from '../../../../shared/random.ts';
import type { ExecConfig, ExecProcess } from '../../../containers/runtime/types.ts';
import { HttpError } from '../../http/http.ts';

/** An exec instance. Separate API requests create, start and inspect it. */
export type Exec = {
  readonly id: string;
  readonly containerId: string;
  readonly config: ExecConfig;
  readonly detachKeys: string;
  state: 'created' | 'starting' | 'running' | 'ended';
  process: ExecProcess | undefined;
  exitCode: number | undefined;
  /** Terminal size that the client requested before the process started. */
  size: Readonly<{ width: number; height: number }> | undefined;
};

/**
 * Maximum number of exec instances to track. Finished execs are kept so that clients can read their exit codes, and are
 * evicted oldest first.
 */
const MAX_EXECS = 1024;

export class ExecTable {
  readonly #random: Random;
  readonly #execs = new Map<string, Exec>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Adds an exec. Throws `resource-exhausted` if the table is full of running execs. */
  add(containerId: string, config: ExecConfig, detachKeys: string): Exec {
    if (this.#execs.size >= MAX_EXECS) this.#evict();
    const id = newHexId(this.#random);
    const exec: Exec = {
      id,
      containerId,
      config,
      detachKeys,
      state: 'created',
      process: undefined,
      exitCode: undefined,
      size: undefined,
    };
    this.#execs.set(id, exec);
    return exec;
  }

  get(id: string): Exec {
    const exec = this.#execs.get(id);
    if (exec === undefined) throw new HttpError(404, `No such exec instance: ${id}`);
    return exec;
  }

  /** Returns the ids of a container's execs that have not exited. */
  unfinished(containerId: string): string[] {
    return [...this.#execs.values()]
      .filter((exec) => exec.containerId === containerId && exec.state !== 'ended')
      .map(({ id }) => id);
  }

  #evict(): void {
    // Execs that were never started can be evicted too, because their clients are long gone.
    for (const exec of this.#execs.values()) {
      if (exec.state === 'running' || exec.state === 'starting') continue;
      this.#execs.delete(exec.id);
      return;
    }
    throw new ShoalError(
      'resource-exhausted',
      `too many exec processes: the limit is ${MAX_EXECS}`,
    );
  }
}
