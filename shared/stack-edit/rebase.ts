import type { StringMap } from '../docker/api/common.ts';
import type { Source } from './source.ts';

export type Rebased = Readonly<{
  source: Source;
  /** The files and variables that both sides have changed. `source` has the user's version of them. */
  conflicts: readonly string[];
}>;

/** Applies the user's changes from `base` to `edited` to a source that somebody else has deployed in the meantime. */
export function rebased(base: Source, edited: Source, current: Source): Rebased {
  const conflicts: string[] = [];
  const merge = (part: 'Files' | 'EnvFiles' | 'Variables'): StringMap => {
    const [was, mine, theirs] = [base, edited, current].map(
      (each) => new Map(Object.entries(each[part])),
    );
    const names = new Set([base, edited, current].flatMap((each) => Object.keys(each[part])));
    const entries = [...names].flatMap((name) => {
      const [old, own, other] = [was, mine, theirs].map((each) => each?.get(name));
      if (own !== old && other !== old && own !== other) conflicts.push(name);
      const value = own === old ? other : own;
      return value === undefined ? [] : [[name, value] as const];
    });
    return Object.fromEntries(entries);
  };
  const source = {
    ...current,
    Files: merge('Files'),
    EnvFiles: merge('EnvFiles'),
    Variables: merge('Variables'),
  };
  return { source, conflicts };
}
