// Names the stored values that a deployment overrides, and the committed ones that it ignores.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Note } from '../../../shared/project/compose/check.ts';
import { valueIn } from '../../../shared/project/compose/interpolate.ts';
import type { Conflict } from '../../../shared/project/compose/variable-list.ts';
import { isLegacy, storedFile } from '../../../shared/project/values/stored.ts';
import { bytesIn } from '../../files/io/input-file.ts';
import type { StoredInputs } from './stored-variables.ts';

type Subject = Readonly<{ stack: string; directory: string }>;

export function overriddenNotes(
  subject: Subject,
  inputs: StoredInputs,
  conflicts: readonly Conflict[],
): Note[] {
  const { values, generation, selection } = inputs;
  const { stack, directory } = subject;
  const inShell = Object.entries(values.Variables).flatMap(([name, value]) =>
    (valueIn(selection.others?.shell ?? {}, name) ?? value) === value ? [] : name,
  );
  // The plan has a warning for a generated variable.
  const isUnreported = (name: string) => !generation.overridden.includes(name);
  const ofShell = inShell.filter(isUnreported);
  const ofFiles = [...Map.groupBy(conflicts, ({ file }) => file)].flatMap(([file, own]) => {
    const named = (test: (one: Conflict) => boolean) => [
      ...new Set(own.filter(test).map(({ name }) => name)),
    ];
    const applied = named(({ name, isApplied }) => isApplied && isUnreported(name));
    // An empty value is a placeholder. The data of the stack can need a generated value.
    const ignored = named(
      ({ name, value, isApplied }) =>
        !isApplied && value !== '' && !inShell.includes(name) && !values.Generated.includes(name),
    );
    const [legacy, listed] = [true, false].map((is) =>
      applied.filter((name) => isLegacy(values, name) === is),
    );
    const texts = [
      listed?.length &&
        `this file is not committed, so it overrides the stored ${listed.join(', ')}. To use the stored values, remove these variables from the file`,
      legacy?.length &&
        `this file overrides the stored ${legacy.join(', ')}, as in Shoal 0.7.0. To give a stored value precedence over committed files, store it again with "shoal env set --stack ${stack}"`,
    ];
    return [
      ...texts.flatMap((text) => (text ? noteAt(subject, file, text) : [])),
      ...(ignored.length > 0 ? [ignoredNote(subject, file, ignored.join(', '), ignored)] : []),
    ];
  });
  const shellText = `the shell overrides the stored ${ofShell.join(', ')}. To use the stored values, unset these variables`;
  return [
    ...(ofShell.length > 0
      ? [{ ...noteAt(subject, '', shellText), place: { file: '', line: 0, directory } }]
      : []),
    ...ofFiles,
    ...storedFileNotes(subject, inputs),
  ];
}

function storedFileNotes(subject: Subject, { values, isPreferred }: StoredInputs): Note[] {
  return Object.keys(values.Files).flatMap((name) => {
    const path = join(subject.directory, name);
    const data = storedFile(values, subject.directory, path);
    if (!existsSync(path) || data === undefined || Buffer.from(data).equals(bytesIn(path)))
      return [];
    if (!isPreferred(path, name)) return ignoredNote(subject, path, 'this file', [name]);
    const text = `this file overrides its stored copy. To update the copy, run "shoal env import --stack ${subject.stack} ${name}"`;
    return noteAt(subject, path, text);
  });
}

/** A commit that changes an ignored value would otherwise seem to have an effect. */
function ignoredNote(subject: Subject, file: string, what: string, names: readonly string[]): Note {
  const text = `the cluster's stored values override ${what}. To remove the override, run "shoal env unset --stack ${subject.stack} ${names.join(' ')}"`;
  return { ...noteAt(subject, file, text), isStanding: true };
}

function noteAt({ directory }: Subject, file: string, text: string): Note {
  return { place: { file, line: 1, directory }, path: '', text };
}
