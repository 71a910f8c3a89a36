import { setTimeout as delay } from 'node:timers/promises';
import { isShoalError } from '../../../../../shared/errors.ts';
import { TasksService } from '../../../../../shared/gen/containerd/tasks.ts';
import type { Any } from '../../../../../shared/gen/containerd/types.ts';
import { acceptsConnections } from '../../../../../shared/io/unix-socket.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import { ShimClient } from '../../containerd/io/shim-client.ts';
import type { ShimEndpoint } from '../../containerd/shim-endpoint.ts';

/** Identifies an exec process. */
export type ExecName = Readonly<{ containerId: string; execId: string }>;

export type ExecRequest = Readonly<{
  /** Paths of the FIFOs. If all are empty, the process has no streams. */
  stdin: string;
  stdout: string;
  stderr: string;
  terminal: boolean;
  spec: Any;
}>;

/** Lifecycle operations of one exec process. */
export interface ExecCalls {
  add(request: ExecRequest): Promise<void>;
  /** Starts the process and returns its PID. */
  start(): Promise<number>;
  /** Resolves with the exit code, or with undefined if the process died with its shim. */
  wait(): Promise<number | undefined>;
  kill(signal: number): Promise<void>;
  resize(width: number, height: number): Promise<void>;
  closeStdin(): Promise<void>;
  delete(): Promise<void>;
  /** Releases the connection to the shim or containerd. No calls are allowed afterwards. */
  close(): void;
}

const TIMEOUT_MS = 30_000;
const RETRY_MS = 100;

/**
 * Returns the operations for an exec. They call the shim directly if its address is known, which saves a third of an
 * exec's CPU cost. Otherwise, containerd proxies all four calls and also queries the process state before three of
 * them.
 */
export function execCalls(client: ContainerdClient, shim: ShimEndpoint, name: ExecName): ExecCalls {
  return shim.kind === 'socket'
    ? new ShimExecCalls(shim, client.namespace, name)
    : new ContainerdExecCalls(client, name);
}

class ShimExecCalls implements ExecCalls {
  readonly #path: string;
  readonly #shim: ShimClient;
  readonly #name: Readonly<{ id: string; execId: string }>;

  constructor(
    { path, version }: Extract<ShimEndpoint, { kind: 'socket' }>,
    namespace: string,
    { containerId, execId }: ExecName,
  ) {
    this.#path = path;
    this.#shim = new ShimClient({ path, version, namespace, timeoutMs: TIMEOUT_MS });
    this.#name = { id: containerId, execId };
  }

  add(request: ExecRequest): Promise<void> {
    return this.#shim.exec({ ...this.#name, ...request });
  }

  start(): Promise<number> {
    return this.#shim.start(this.#name.id, this.#name.execId);
  }

  async wait(): Promise<number | undefined> {
    for (;;) {
      try {
        return (await this.#shim.wait(this.#name.id, this.#name.execId)).exitStatus;
      } catch (error) {
        if (!isShoalError(error, 'unavailable') || !(await acceptsConnections(this.#path)))
          return undefined;
        await delay(RETRY_MS);
      }
    }
  }

  kill(signal: number): Promise<void> {
    return this.#shim.kill(this.#name.id, this.#name.execId, signal);
  }

  resize(width: number, height: number): Promise<void> {
    return this.#shim.resize({ ...this.#name, width, height });
  }

  closeStdin(): Promise<void> {
    return this.#shim.closeStdin(this.#name.id, this.#name.execId);
  }

  delete(): Promise<void> {
    return this.#shim.delete(this.#name.id, this.#name.execId);
  }

  close(): void {
    this.#shim.close();
  }
}

class ContainerdExecCalls implements ExecCalls {
  readonly #client: ContainerdClient;
  readonly #name: ExecName;

  constructor(client: ContainerdClient, name: ExecName) {
    this.#client = client;
    this.#name = name;
  }

  async add(request: ExecRequest): Promise<void> {
    await this.#client.call(TasksService.exec, { ...this.#name, ...request });
  }

  async start(): Promise<number> {
    return (await this.#client.call(TasksService.start, this.#name)).pid;
  }

  async wait(): Promise<number | undefined> {
    for (;;) {
      try {
        const end = await this.#client.call(TasksService.wait, this.#name, { deadlineMs: 0 });
        return end.exitStatus;
      } catch (error) {
        if (!isShoalError(error, 'unavailable')) return undefined;
        // containerd is restarting. The process keeps running under its shim.
        await delay(RETRY_MS);
      }
    }
  }

  async kill(signal: number): Promise<void> {
    await this.#client.call(TasksService.kill, { ...this.#name, signal, all: false });
  }

  async resize(width: number, height: number): Promise<void> {
    await this.#client.call(TasksService.resizePty, { ...this.#name, width, height });
  }

  async closeStdin(): Promise<void> {
    await this.#client.call(TasksService.closeIo, { ...this.#name, stdin: true });
  }

  async delete(): Promise<void> {
    await this.#client.call(TasksService.deleteProcess, this.#name);
  }

  close(): void {
    // The containerd connection is shared, so it stays open.
  }
}
