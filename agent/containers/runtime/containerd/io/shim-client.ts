import { isShoalError, ShoalError } from '../../../../../shared/errors.ts';
import {
  ShimCloseIORequest,
  ShimDeleteRequest,
  ShimExecRequest,
  ShimKillRequest,
  ShimResizePtyRequest,
  ShimShutdownRequest,
  ShimStartRequest,
  ShimStartResponse,
  ShimWaitRequest,
  ShimWaitResponse,
} from '../../../../../shared/gen/containerd/shim.ts';
import { TtrpcConnection } from './ttrpc.ts';

/** ttrpc service names by shim API version. containerd 1.x uses version 2, and containerd 2.x uses version 3. */
const SERVICES = new Map([
  [3, 'containerd.task.v3.Task'],
  [2, 'containerd.task.v2.Task'],
]);

export type ShimClientOptions = Readonly<{
  /** Path of the shim's socket. */
  path: string;
  /** Shim API version. If undefined, it is detected on the first call. */
  version?: number;
  namespace: string;
  /** Timeout for every call except `wait`. */
  timeoutMs: number;
}>;

export async function withShim<T>(
  options: ShimClientOptions,
  use: (shim: ShimClient) => Promise<T>,
): Promise<T> {
  const shim = new ShimClient(options);
  try {
    return await use(shim);
  } finally {
    shim.close();
  }
}

/**
 * Calls a shim directly over one connection, bypassing containerd. An empty `execId` refers to the container's init
 * process.
 */
export class ShimClient {
  readonly #connection: TtrpcConnection;
  readonly #timeoutMs: number;
  #services: readonly string[];

  constructor({ path, version, namespace, timeoutMs }: ShimClientOptions) {
    this.#connection = new TtrpcConnection(path, namespace);
    this.#timeoutMs = timeoutMs;
    const known = version === undefined ? undefined : SERVICES.get(version);
    this.#services = known === undefined ? [...SERVICES.values()] : [known];
  }

  close(): void {
    this.#connection.close();
  }

  /** Starts a process and returns its PID. */
  async start(id: string, execId = ''): Promise<number> {
    const request = ShimStartRequest.encode({ id, execId }).finish();
    return ShimStartResponse.decode(await this.#call('Start', request)).pid;
  }

  /** Creates an exec process. Call `start` to run it. */
  async exec(request: ShimExecRequest): Promise<void> {
    await this.#call('Exec', ShimExecRequest.encode(request).finish());
  }

  async resize(request: ShimResizePtyRequest): Promise<void> {
    await this.#call('ResizePty', ShimResizePtyRequest.encode(request).finish());
  }

  async closeStdin(id: string, execId: string): Promise<void> {
    const request = { id, execId, stdin: true };
    await this.#call('CloseIO', ShimCloseIORequest.encode(request).finish());
  }

  /** Signals a process. If the task is being created, the shim waits for that first. */
  async kill(id: string, execId: string, signal: number): Promise<void> {
    const request = { id, execId, signal, all: false };
    await this.#call('Kill', ShimKillRequest.encode(request).finish());
  }

  /** Deletes a process. Throws `failed-precondition` if it is still running. */
  async delete(id: string, execId = ''): Promise<void> {
    try {
      await this.#call('Delete', ShimDeleteRequest.encode({ id, execId }).finish());
    } catch (error) {
      if (!isShoalError(error, 'internal')) throw error;
      throw new ShoalError('failed-precondition', error.message, { cause: error });
    }
  }

  /** Asks the shim to exit. It keeps running if it has containers. */
  async shutdown(id: string): Promise<void> {
    await this.#call('Shutdown', ShimShutdownRequest.encode({ id, now: false }).finish());
  }

  /** Waits without a timeout for a process to exit. */
  async wait(id: string, execId = '', signal?: AbortSignal): Promise<ShimWaitResponse> {
    const request = ShimWaitRequest.encode({ id, execId }).finish();
    return ShimWaitResponse.decode(await this.#call('Wait', request, { timeoutMs: 0, signal }));
  }

  async #call(
    method: string,
    payload: Uint8Array,
    limit: Readonly<{ timeoutMs: number; signal?: AbortSignal | undefined }> = {
      timeoutMs: this.#timeoutMs,
    },
  ): Promise<Uint8Array> {
    let refusal: unknown;
    for (const service of this.#services) {
      try {
        const answer = await this.#connection.call({ service, method, payload, ...limit });
        this.#services = [service];
        return answer;
      } catch (error) {
        if (!isShoalError(error, 'unimplemented')) throw error;
        refusal = error;
      }
    }
    throw refusal;
  }
}
