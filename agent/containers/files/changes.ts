/** A path that a container has changed relative to its image. */
export type Change = Readonly<{ kind: 'changed' | 'added' | 'deleted'; path: string }>;

const KINDS: Readonly<Record<string, Change['kind']>> = { C: 'changed', A: 'added', D: 'deleted' };

/**
 * Parses the output of the `changes` command of the helper binary in `native/file-tool`. Each record consists of a
 * letter for the kind of change, the path and a NUL byte.
 */
export function parseChanges(text: string): Change[] {
  return text
    .split('\0')
    .slice(0, -1)
    .map((record) => {
      const kind = KINDS[record[0] ?? ''];
      if (kind === undefined)
        throw new TypeError(`cannot parse change record from the shoal-files helper: "${record}"`);
      return { kind, path: record.slice(1) };
    });
}
