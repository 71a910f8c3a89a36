import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { newId } from '../../../shared/ids.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import { ONE_OFF_LEASE_MS } from '../../../shared/model/service/one-off.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { follow, type Operation, type Poll } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { reasonPrinter } from '../../output/io/output.ts';
import { type OneOffResult, oneOffResult } from '../one-off-result.ts';

/** The differences between a one-off task and its service, as `POST /services/{id}/run` takes them. */
export type OneOffRequest = Readonly<{
  Command?: readonly string[];
  Args?: readonly string[];
  Env?: readonly string[];
  Dir?: string | undefined;
  User?: string | undefined;
  TTY?: boolean;
  OpenStdin?: boolean;
  /** The parameters of the query. */
  query?: Readonly<Record<'allowSharedVolumes' | 'replicaCommand', string>>;
}>;

const RENEWAL_MS = ONE_OFF_LEASE_MS / 6;
const WATCH_MS = 1_000;

/** A task that runs one command. Each method that waits also renews the task's lease. */
export class OneOffTask {
  readonly id = newId(systemRandom);
  readonly #engine: Engine;
  readonly #service: ServiceJson;
  readonly #showReasons = reasonPrinter();
  #renewedAtMs = performance.now();

  constructor(engine: Engine, service: ServiceJson) {
    this.#engine = engine;
    this.#service = service;
  }

  async create({ query, ...request }: OneOffRequest, signal: AbortSignal): Promise<void> {
    const body = { ...request, ID: this.id };
    const path = `/services/${this.#service.ID}/run${query ? `?${new URLSearchParams(query)}` : ''}`;
    const send = () => this.#engine.post(path, body);
    await repeat(send, { signal });
  }

  /** Waits until the task's container exists, and returns the container's ID. `endMs` is a time of `performance.now()`. */
  prepared(endMs: number, signal: AbortSignal): Promise<string> {
    return this.#follow({ signal }, async (show) => {
      const task = await this.#read();
      const result = oneOffResult(task);
      if (result?.kind === 'failed') throw new Error(this.failureText(result.reason));
      const { State, Err = '', ContainerStatus } = task?.Status ?? {};
      if (State === 'ready' && ContainerStatus?.ContainerID) return ContainerStatus.ContainerID;
      show(`the task is ${State}`);
      return this.#keepWaiting(Err, endMs);
    });
  }

  /** Waits until the managers allow the command to start, or until the task has a result. */
  async start(endMs: number, signal: AbortSignal): Promise<void> {
    await this.#follow({ signal }, async () => {
      if (oneOffResult(await this.#read()) !== undefined) return true;
      const { Obstacle } = await this.#engine.post<{ Obstacle: string }>(`/tasks/${this.id}/start`);
      return Obstacle === '' || this.#keepWaiting(Obstacle, endMs);
    });
  }

  /** Resolves if the task fails for another reason than its command's exit, because its output may then never end. */
  failure(signal: AbortSignal): Promise<OneOffResult> {
    return this.#follow({ signal, intervalMs: WATCH_MS, isSilent: true }, async () => {
      const result = oneOffResult(await this.#read());
      return result?.kind === 'failed' ? result : undefined;
    });
  }

  /** Waits for the result. A task that still runs after `withinMs` has failed. */
  result(withinMs = Number.POSITIVE_INFINITY): Promise<OneOffResult> {
    const endMs = performance.now() + withinMs;
    return this.#follow({ isSilent: true }, async () => {
      const result = oneOffResult(await this.#read());
      if (result !== undefined || performance.now() < endMs) return result;
      return { kind: 'failed', reason: 'it has lost its terminal' };
    });
  }

  /** Requests that the task is stopped and removed. */
  async remove(): Promise<void> {
    await this.#engine.remove(`/tasks/${this.id}`).catch(ignoreNotFound);
  }

  failureText(reason: string): string {
    return `the one-off task of ${this.#service.Spec.Name} has failed: ${reason}`;
  }

  /** Prints the reason for a wait, if it has one. Throws after `endMs`. */
  #keepWaiting(reason: string, endMs: number): undefined {
    this.#showReasons(reason === '' ? [] : [`the task is waiting: ${reason}`]);
    if (performance.now() < endMs) return undefined;
    throw new Error(this.failureText(`it did not start in time${reason && `: ${reason}`}`));
  }

  #follow<T>(options: Partial<Operation>, poll: Poll<T>): Promise<T> {
    const check = `shoal service ps ${this.#service.Spec.Name}`;
    return follow({ subject: 'the one-off task', check, ...options }, poll);
  }

  async #read(): Promise<TaskJson | undefined> {
    const nowMs = performance.now();
    if (nowMs - this.#renewedAtMs >= RENEWAL_MS) {
      await this.#engine.post(`/tasks/${this.id}/renew`).catch(ignoreNotFound);
      this.#renewedAtMs = nowMs;
    }
    return readTask(this.#engine, this.id);
  }
}

/** Stops the one-off task of another client, and waits until it is removed. `reference` is its ID or a prefix. */
export async function stopOneOffTask(engine: Engine, reference: string): Promise<void> {
  const { ID, ServiceID } = await engine.get<TaskJson>(`/tasks/${encodeURIComponent(reference)}`);
  await engine.remove(`/tasks/${ID}`);
  const operation = { subject: 'the task to stop', check: `shoal service ps ${ServiceID}` };
  await follow(operation, async () => ((await readTask(engine, ID)) ? undefined : true));
}

function readTask(engine: Engine, id: string): Promise<TaskJson | undefined> {
  return engine.get<TaskJson>(`/tasks/${id}`).catch(ignoreNotFound);
}

function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
  return undefined;
}
