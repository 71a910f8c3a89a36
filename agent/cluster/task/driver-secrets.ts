import { aborted } from '../../../shared/async/abort.ts';
import type { DriverSecret, DriverSecretRequest } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';

/** Fetches a secret through the managers. Throws ShoalError `unavailable` if a retry may succeed. */
export type FetchSecret = (
  request: DriverSecretRequest,
  signal: AbortSignal,
) => Promise<DriverSecret>;

/**
 * A secret's value, shared by the tasks in `users`. The value is undefined if the fetch failed or the secret driver
 * forbids reuse.
 */
type Shared = Readonly<{ value: Promise<Buffer | undefined>; users: Set<string> }>;

/**
 * Caches the values of secrets from secret drivers, in memory only. Tasks of the same service version share a value
 * while any of them is on this node, unless the driver forbids it. Services never share values, because a driver can
 * return a different value or an error for each.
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
      () => undefined, // Only this task gets the fetch error. Other tasks make their own request.
    );
    this.#shared.set(key, { value, users });
    return (await answer).value;
  }

  /** Releases the values that a finished task was using. */
  release(taskId: string): void {
    for (const [key, { users }] of this.#shared) {
      if (users.delete(taskId) && users.size === 0) this.#shared.delete(key);
    }
  }
}
