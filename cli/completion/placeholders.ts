// Derives what to complete from the placeholders in the help, such as `SERVICE` and `FILE`.

export type ObjectKind =
  | 'stack'
  | 'service'
  | 'node'
  | 'volume'
  | 'release'
  | 'context'
  | 'environment';

export type Expected =
  | Readonly<{ kind: 'files' }>
  | Readonly<{ kind: 'words'; words: readonly string[] }>
  /** `suffix` follows each name, as in `web=`. */
  | Readonly<{ kind: ObjectKind; suffix: string }>;

const OBJECTS: Readonly<Record<string, ObjectKind>> = {
  STACK: 'stack',
  SERVICE: 'service',
  JOB: 'service',
  NODE: 'node',
  VOLUME: 'volume',
  RELEASE: 'release',
  CONTEXT: 'context',
  ENVIRONMENT: 'environment',
};

/** Returns what the argument at `index` can be. `takes` is a command's arguments, or the placeholder of a flag's value. */
export function expectedAt(takes: string, index: number): Expected {
  const choices = takes.match(/(?<=^\[?|\|)[a-z][a-z-]*/g);
  if (index === 0 && choices !== null) return { kind: 'words', words: choices };
  const placeholders = takes.replace(/[[\]]/g, '').split(' ');
  const last = placeholders.at(-1) ?? '';
  const placeholder = placeholders[index] ?? (last.endsWith('...') ? last : '');
  if (/FILE|PATH|LOCAL$|PACKAGE|TARGET/.test(placeholder)) return { kind: 'files' };
  const kind = OBJECTS[/^[A-Z]*/.exec(placeholder)?.[0] ?? ''];
  if (kind === undefined) return { kind: 'words', words: [] };
  return { kind, suffix: placeholder.includes('=') ? '=' : '' };
}

/** Reports whether a shell can insert a name without quoting. A node chooses its own host name, so it can be any text. */
export function isPlainName(name: string): boolean {
  return /^\w[\w.-]*$/.test(name);
}
