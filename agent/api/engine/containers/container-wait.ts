import type { EventBus } from '../../../containers/events/events.ts';
import type { Container, Runtime } from '../../../containers/runtime/types.ts';
import { HttpError } from '../../http/http.ts';

const CONDITIONS = ['', 'not-running', 'next-exit', 'removed'];

/** Throws HttpError 400 for a wait condition that Docker does not define. */
export function checkCondition(condition: string): void {
  if (CONDITIONS.includes(condition)) return;
  throw new HttpError(400, `invalid condition: "${condition}"`);
}

/**
 * Waits until a container meets a `docker wait` condition, and returns its exit code. Removing the container ends the
 * wait for any condition.
 * - `not-running` returns immediately if the container is not running.
 * - `next-exit` ignores exits that happened before the call.
 * - `removed` waits until the container is removed.
 */
export async function untilCondition(
  deps: Readonly<{ runtime: Pick<Runtime, 'get' | 'wait'>; events: Pick<EventBus, 'subscribe'> }>,
  { config: { id }, state }: Container,
  condition: string,
  signal: AbortSignal,
): Promise<number> {
  const isUp = state.status === 'running' || state.status === 'paused';
  if (condition === '' || condition === 'not-running') {
    return isUp ? (await deps.runtime.wait(id, signal)).exitCode : state.exitCode;
  }
  const done = Promise.withResolvers<number>();
  done.promise.catch(() => undefined); // The client can disconnect before the promise is awaited.
  let { exitCode } = state;
  const unsubscribe = deps.events.subscribe(({ type, action, actorId, attributes }) => {
    if (type !== 'container' || actorId !== id) return;
    if (action === 'die') exitCode = Number(attributes.exitCode ?? 0);
    if (action === 'destroy' || (action === 'die' && condition === 'next-exit')) {
      done.resolve(exitCode);
    }
  });
  // The runtime reports the exit code even if the container is removed before its `die` event is published.
  if (state.status !== 'exited') {
    deps.runtime.wait(id, signal).then(
      (end) => {
        exitCode = end.exitCode;
        if (condition === 'next-exit') done.resolve(exitCode);
      },
      // Either the wait was aborted, or the container was removed without running. The `destroy` event handles the
      // removal.
      () => undefined,
    );
  }
  const onAbort = () => done.reject(signal.reason);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    signal.throwIfAborted();
    // The container may have been removed before the subscription started.
    const now = await deps.runtime.get(id);
    return now === undefined ? exitCode : await done.promise;
  } finally {
    unsubscribe();
    signal.removeEventListener('abort', onAbort);
  }
}
