/** A check that has no result, because it was refused, timed out or is not supported. */
export type Unchecked = Readonly<{ kind: 'unchecked'; reason: string }>;

/** The result of a check. A caller can read `value` only after it has handled the check that has none. */
export type Checked<T> = Readonly<{ kind: 'checked'; value: T }> | Unchecked;

export const checked = <T>(value: T): Checked<T> => ({ kind: 'checked', value });

export const unchecked = (reason: string): Unchecked => ({ kind: 'unchecked', reason });

/** The result of a request that has reached its deadline. */
export const TIMED_OUT = unchecked('there was no response in time');

/** The result of a request for a route that the daemon does not have. */
export const UNSUPPORTED = unchecked('a node runs an older version');
