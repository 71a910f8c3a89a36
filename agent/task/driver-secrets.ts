import { aborted } from '../../shared/abort.ts';
import type { DriverSecret, DriverSecretRequest } from '../../shared/gen/shoal/v1/dispatcher.ts';
import type { Task } from '../../shared/gen/shoal/v1/objects.ts';

/** Asks the managers. Throws ShoalError `unavailable` when a later try may succeed. */
export type FetchSecret = (
  request: DriverSecretRequest,
  signal: AbortSignal,
) => Promise<DriverSecret>;

/** `value` is undefined when there is none to share. */
type Shared = Readonly<{ value: Promise<Buffer | undefined>; users: Set<string> }>;

/**
 * Values of secrets that drivers give, in memory only. Tasks of one version of a service share a value as long as one of them
 * lives on this node, unless the driver forbids it. Services never do: a driver may answer each differently, or refuse one.
 */
export class DriverSecrets {
  readonly #fetch: FetchSecret;
  readonly #shared = new Map<string, Shared>();

  constructor(fetch: FetchSecret) {
    this.#fetch = fetch;
  }

  async get(task: Task, secretId: string, signal: AbortSignal): Promise<Buffer> {
    const key = `${secretId} ${task.serviceId} ${task.specVersion}`;
    const known = this.#shared.get(key);
    const users = (known?.users ?? new Set<string>()).add(task.id);
    if (known !== undefined) {
      const value = await Promise.race([known.value, aborted(signal)]);
      signal.throwIfAborted();
      if (value) return value;
    }
    const answer = this.#fetch({ taskId: task.id, secretId }, signal);
    const value = answer.then(
      (secret) => (secret.doNotReuse ? undefined : secret.value),
      () => undefined, // this task gets the error below; others ask for themselves
    );
    this.#shared.set(key, { value, users });
    return (await answer).value;
  }

  /** The task has ended. */
  release(taskId: string): void {
    for (const [key, { users }] of this.#shared) {
      if (users.delete(taskId) && users.size === 0) this.#shared.delete(key);
    }
  }
}
