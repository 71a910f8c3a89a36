// Repeats the requests that start an operation, and those between its waits, without applying a change twice.
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { ConnectionLostError, DaemonGoneError } from '../../engine/io/connection.ts';
import {
  type Engine,
  EngineError,
  NotManagerError,
  type RequestRetry,
} from '../../engine/io/engine.ts';
import { follow, isFailure, isPolling, type Operation } from './follow.ts';

const REQUEST = { subject: 'a response', check: 'shoal status', outageMs: 60_000 };
/** The POST requests that change nothing. */
const QUERIES = /^\/(services|stacks\/[^/]+)\/check$|^\/service-images\/missing$/;
/** The POST requests that have no further effect when they are repeated. */
const IDEMPOTENT = /^\/cluster\/handover$|^\/containers\/[^/]+\/(start|stop)$/;

type Versioned = Readonly<{ Version: Readonly<{ Index: number }>; Spec: object }>;

export type Update<T extends Versioned> = Readonly<{
  /** Returns the new spec. */
  change(current: T): object;
  /**
   * Reports whether an object whose spec has changed since an unanswered attempt contains this update. Omit it if a second
   * update does no harm.
   */
  isApplied?(current: T, before: T): boolean;
  query?: string;
}>;

/**
 * Calls `send` until it succeeds or fails for another reason than an outage. If `isRetry` is true, an earlier call may have
 * been applied, so `send` must look for its effect first, unless it is idempotent.
 */
export async function repeat<T>(
  send: (isRetry: boolean) => Promise<T>,
  operation: Partial<Operation> = {},
): Promise<T> {
  let attempts = 0;
  const attempt = async () => ({ value: await send(attempts++ > 0) });
  const { isTransient: isExpected = isOutage } = operation;
  // A daemon that has restarted reports for a moment that it is not a manager.
  const isTransient = (error: unknown) =>
    isExpected(error) || (attempts > 1 && error instanceof NotManagerError);
  return (await follow({ ...REQUEST, ...operation, isTransient }, attempt)).value;
}

/** Repeats an idempotent call after any server error, including a version conflict. */
export function repeatIdempotent<T>(
  call: () => Promise<T>,
  operation: Partial<Operation> = {},
): Promise<T> {
  return repeat(call, { isTransient: isFailure, ...operation });
}

/**
 * Repeats a single request of a command that waits. A POST or PUT whose response was lost is not repeated, because only its
 * caller can find out whether it was applied.
 */
export const retryRequest: RequestRetry = (method, path, send, signal) => {
  if (isPolling()) return send();
  if (method === 'DELETE')
    return repeat((isRetry) => send().catch(ignoring(404, isRetry)), { signal });
  const isIdempotent = method === 'GET' || QUERIES.test(path) || IDEMPOTENT.test(path);
  const isTransient = (error: unknown) => isOutage(error) && (isIdempotent || isUnapplied(error));
  return repeat(send, { isTransient, signal });
};

/** Creates an object that did not exist a moment ago. Returns undefined if an attempt without a response has created it. */
export function createOnce<T>(create: () => Promise<T>): Promise<T | undefined> {
  return repeat((isRetry) => create().catch(ignoring(409, isRetry)));
}

/**
 * Updates the spec of the object at `path`, and returns the warnings. A second update with the same spec would restart a
 * job or replace the spec that a rollback returns to, so the object is checked after a lost response.
 */
export function updateOnce<T extends Versioned>(
  engine: Pick<Engine, 'getForUpdate' | 'post' | 'signal'>,
  path: string,
  { change, isApplied, query = '' }: Update<T>,
): Promise<readonly string[]> {
  let unanswered: T | undefined;
  const attempt = async () => {
    const current = await engine.getForUpdate<T>(path);
    const isChanged = JSON.stringify(current.Spec) !== JSON.stringify(unanswered?.Spec);
    if (unanswered && isChanged && isApplied?.(current, unanswered)) return [];
    const response = await engine
      .post<{ Warnings?: string[] | null } | undefined>(
        `${path}/update?version=${current.Version.Index}${query}`,
        change(current),
      )
      .catch((error: unknown) => {
        if (isOutage(error)) unanswered ??= current;
        throw error;
      });
    return response?.Warnings ?? [];
  };
  return repeat(() => retryConflicts(attempt, { isConflict }), { signal: engine.signal });
}

/** Reports whether an update had an outdated version. The managers record progress in an object, which changes its version. */
export function isConflict(error: unknown): boolean {
  return error instanceof EngineError && isOutsideError('out-of-sequence', error.message);
}

function ignoring(status: number, isRetry: boolean): (error: unknown) => undefined {
  return (error) => {
    if (!isRetry || !(error instanceof EngineError) || error.status !== status) throw error;
    return undefined;
  };
}

/** Reports whether a request has failed because its daemon or the managers were unavailable. */
export function isOutage(error: unknown): boolean {
  if (error instanceof EngineError) return error.isOutage && !(error instanceof NotManagerError);
  return error instanceof ConnectionLostError || error instanceof DaemonGoneError;
}

function isUnapplied(error: unknown): boolean {
  return error instanceof DaemonGoneError || (error instanceof EngineError && error.status === 503);
}
