/** Scalars that `Entry` reads; `text` also takes numbers, as people leave out quotes. */
export type Word = 'text' | 'flag' | 'number' | 'count' | 'mode' | 'duration' | 'bytes';

/** What may stand at a place of a compose file. */
export type Shape =
  /** `remark`: what people should know about a value that is right. */
  | Readonly<{ kind: 'word'; word: Word; remark?: (text: string) => string | undefined }>
  | Readonly<{ kind: 'choice'; words: readonly string[] }>
  | Readonly<{ kind: 'list'; of: Shape }>
  /** Any keys. */
  | Readonly<{ kind: 'map'; of: Shape }>
  | Readonly<{ kind: 'keys'; keys: Readonly<Record<string, Shape>> }>
  /** At most one word, one list and one mapping: what stands there says which is meant. */
  | Readonly<{ kind: 'either'; of: readonly Shape[] }>
  | Readonly<{ kind: 'anything' }>
  /** Known to the specification, and without effect in a cluster: `instead` says what to do. */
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
export const idle = (instead = ''): Shape => ({ kind: 'idle', instead });

export const texts = either(text, list(text));
/** `KEY: value`, or a list of `KEY=value`. */
export const pairs = either(list(text), map(text));
