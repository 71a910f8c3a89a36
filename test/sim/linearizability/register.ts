import type { Model, Operation } from './checker.ts';

/** An operation on a set of numeric registers, which are identified by key and start at 0. */
export type RegisterInput =
  | Readonly<{ kind: 'put'; key: number; value: number }>
  /** Writes `value` if the register holds `expected`. The output reports whether it did. */
  | Readonly<{ kind: 'cas'; key: number; expected: number; value: number }>
  | Readonly<{ kind: 'get'; key: number }>;
/** The value for `get`, 1 (success) or 0 (failure) for `cas`, and 0 for `put`. */
export type RegisterOutput = number;
export type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

export const REGISTERS: Model<number, RegisterInput, RegisterOutput> = {
  initial: 0,
  partOf: ({ key }) => key,
  step(state, input, output) {
    switch (input.kind) {
      case 'put':
        return input.value;
      case 'get':
        return output === undefined || output === state ? state : undefined;
      case 'cas': {
        const swaps = state === input.expected;
        if (output !== undefined && output !== Number(swaps)) return undefined;
        return swaps ? input.value : state;
      }
    }
  },
  keyOf: (state) => state,
  isIdle: (input, output) => input.kind === 'get' || (input.kind === 'cas' && output === 0),
  classOf: (input) => JSON.stringify(input),
};

/** A faster model for histories that never write 0 or the same value twice, so that states never recur. */
export const UNIQUE_REGISTERS: typeof REGISTERS = {
  ...REGISTERS,
  seenBy(input, output) {
    if (input.kind === 'get') return output;
    return input.kind === 'cas' && output === 1 ? input.expected : undefined;
  },
};

/** Placeholder for values that no operation observed. */
const UNSEEN = -1;

/**
 * Returns an equivalent history with fewer unknown outcomes, for `UNIQUE_REGISTERS`.
 *
 * If the value of an unknown write was observed, the write succeeded before its first observer returned. All unobserved
 * values are interchangeable and become `UNSEEN`. The exception is a value that a swap expects, because it affects that
 * swap's outcome.
 */
export function tightened(history: readonly RegisterOperation[]): RegisterOperation[] {
  let operations = [...history];
  // A swap that turns out to have succeeded has also observed a value, so repeat until nothing changes.
  for (let found = true; found; ) {
    const seenUntil = ends(operations);
    found = false;
    operations = operations.map((operation) => {
      const { input, call, return: end } = operation;
      if (end < Number.POSITIVE_INFINITY || input.kind === 'get') return operation;
      const seen = seenUntil.get(`${input.key} ${input.value}`);
      // A value that was observed before its write began is illegal. Leave it for the search to report.
      if (seen === undefined || seen < call) return operation;
      found = true;
      return { ...operation, output: input.kind === 'cas' ? 1 : 0, return: seen };
    });
  }
  const named = new Set(ends(operations).keys());
  for (const { input } of operations) {
    if (input.kind === 'cas') named.add(`${input.key} ${input.expected}`);
  }
  return operations.map((operation) => {
    const { input, return: end } = operation;
    const isOpen = end === Number.POSITIVE_INFINITY && input.kind !== 'get';
    if (!isOpen || named.has(`${input.key} ${input.value}`)) return operation;
    return { ...operation, input: { ...input, value: UNSEEN } };
  });
}

/** Returns, for each key and value, the earliest return time of an operation that observed it. */
function ends(history: readonly RegisterOperation[]): Map<string, number> {
  const seenUntil = new Map<string, number>();
  for (const { input, output, return: end } of history) {
    const seen = UNIQUE_REGISTERS.seenBy?.(input, output);
    if (seen === undefined) continue;
    const name = `${input.key} ${seen}`;
    seenUntil.set(name, Math.min(end, seenUntil.get(name) ?? Number.POSITIVE_INFINITY));
  }
  return seenUntil;
}

export function describeOperation({ client, input, output, call, return: end }: RegisterOperation) {
  const what =
    input.kind === 'put'
      ? `put ${input.value}`
      : input.kind === 'get'
        ? 'get'
        : `cas ${input.expected} -> ${input.value}`;
  const when = `${call}..${end === Number.POSITIVE_INFINITY ? '?' : end}`;
  return `client ${client}, key ${input.key}, ${when}: ${what} = ${output ?? 'unknown'}`;
}
