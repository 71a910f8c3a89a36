/** The scalar types that `Entry` reads. `text` also accepts numbers, because users often omit quotes. */
export type Word = 'text' | 'flag' | 'number' | 'count' | 'mode' | 'duration' | 'bytes';

/** The schema of one value in a Compose file. */
export type Shape =
  /** A scalar. `remark` returns an optional warning about a valid value. */
  | Readonly<{ kind: 'word'; word: Word; remark?: (text: string) => string | undefined }>
  | Readonly<{ kind: 'choice'; words: readonly string[] }>
  | Readonly<{ kind: 'list'; of: Shape }>
  /** A mapping with arbitrary keys. */
  | Readonly<{ kind: 'map'; of: Shape }>
  | Readonly<{ kind: 'keys'; keys: Readonly<Record<string, Shape>> }>
  /** A union of at most one scalar, one list and one mapping. The type of the value selects the alternative. */
  | Readonly<{ kind: 'either'; of: readonly Shape[] }>
  | Readonly<{ kind: 'anything' }>
  /** A key of a service whose shape depends on the service's meaning. See `meaning.ts`. */
  | Readonly<{ kind: 'by-meaning'; compose: Shape; swarm: Shape }>
  /** A key that no service can have. `unapplied-keys.ts` has its note or its refusal. */
  | Readonly<{ kind: 'unapplied' }>
  /** A key that has no effect with the Swarm meaning. `instead` is the remedy. */
  | Readonly<{ kind: 'idle'; instead: string }>;

export const text: Shape = { kind: 'word', word: 'text' };
export const remarked = (remark: (text: string) => string | undefined): Shape => ({
  kind: 'word',
  word: 'text',
  remark,
});
export const flag: Shape = { kind: 'word', word: 'flag' };
export const number: Shape = { kind: 'word', word: 'number' };
export const count: Shape = { kind: 'word', word: 'count' };
export const fileMode: Shape = { kind: 'word', word: 'mode' };
export const duration: Shape = { kind: 'word', word: 'duration' };
export const bytes: Shape = { kind: 'word', word: 'bytes' };
export const anything: Shape = { kind: 'anything' };

export const choice = (...words: readonly string[]): Shape => ({ kind: 'choice', words });
export const list = (of: Shape): Shape => ({ kind: 'list', of });
export const map = (of: Shape): Shape => ({ kind: 'map', of });
export const keys = (known: Readonly<Record<string, Shape>>): Shape => ({
  kind: 'keys',
  keys: known,
});
export const either = (...of: readonly Shape[]): Shape => ({ kind: 'either', of });
export const byMeaning = (compose: Shape, swarm: Shape): Shape => ({
  kind: 'by-meaning',
  compose,
  swarm,
});
export const ignored = (instead: string): Shape => ({ kind: 'idle', instead });
export const unapplied: Shape = { kind: 'unapplied' };

export const texts = either(text, list(text));
/** A mapping, or a list of `KEY=value` strings. */
export const pairs = either(list(text), map(text));
