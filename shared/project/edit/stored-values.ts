// Completes the source of an edit with the stored values of its stack. The editor's own values take the place of the shell and
// of files that are not committed. Those of the deployed source yield to a stored value that has changed since its release.

import type { StringMap } from '../../docker/api/common.ts';
import { isShoalError } from '../../errors.ts';
import { valueIn } from '../compose/interpolate.ts';
import { parseYamlDocuments } from '../compose/io/yaml.ts';
import { absolutePath } from '../compose/paths.ts';
import type { Project } from '../resolve/client.ts';
import { type Generation, planGeneration, withPending } from '../values/generation.ts';
import { storedNameOf, VARIABLES_FILE } from '../values/names.ts';
import {
  digestOf,
  digestsOf,
  isLegacy,
  listedVariables,
  type StoredValues,
  storedFile,
  storedText,
} from '../values/stored.ts';
import { declaredFormats, type Format } from '../values/x-generate.ts';
import { definitionsIn } from './definitions.ts';
import { readSource } from './read-source.ts';
import {
  fileNameOf,
  type LoadContext,
  referencesOf,
  type Source,
  textOf,
  valuesOfSource,
  withSourceValues,
} from './source.ts';
import { inputsBeyondEdits } from './value-users.ts';
import { validVariables } from './variables.ts';

export type CompletedSource = Readonly<{
  /** Has the stored env files and the variables in use, but not the contents of secrets, which a release does not keep. */
  source: Source;
  generation: Generation;
  notes: readonly string[];
}>;

/** Returns the names of the variables and files that were stored, changed or removed after the release of a source. */
export function changedValues(source: Source, stored: StoredValues): Set<string> {
  const [before, now] = [valuesOfSource(source).Digests, digestsOf(stored)];
  // A release of 0.7.0 has no digests, and has had the legacy values.
  const isKnown = (name: string) => Object.hasOwn(before, name) || !isLegacy(stored, name);
  const names = Object.keys({ ...before, ...now });
  return new Set(names.filter((name) => isKnown(name) && before[name] !== now[name]).sort());
}

/** Returns the values that are as they were at the release of a source. */
export function unchangedValues(source: Source, stored: StoredValues): StoredValues {
  const changed = changedValues(source, stored);
  const kept = (part: StringMap) => filtered(part, (name) => !changed.has(name));
  return { ...stored, Variables: kept(stored.Variables), Files: kept(stored.Files) };
}

/** `base` is the deployed source that the user has edited. It is undefined for a new stack. */
export function completeSource(
  draft: Source,
  base: Source | undefined,
  stored: StoredValues,
  context: LoadContext,
  draw: (format: Format, name: string) => string,
): CompletedSource {
  const changed = base ? changedValues(base, stored) : new Set<string>();
  const formats = formatsOf(draft);
  const edit = { draft, base, changed, generated: new Set(formats.keys()) };
  const supplied = validVariables(resolved(edit, stored)) ?? draft.Variables;
  const generation = planGeneration(formats, supplied, stored, draw);
  const values = withPending(stored, generation);
  let source = withLegacyVariables(resolved(edit, values), values, generation);
  let read = readSource(source, context);
  // The loader stops at a missing file, so each round can reveal further ones.
  for (const _ of Object.keys(stored.Files)) {
    const found = read.missingFiles.flatMap((name) => {
      const text = storedText(stored, source.Directory, absolutePath(source.Directory, name));
      return text === undefined ? [] : [[name, text] as const];
    });
    if (found.length === 0) break;
    const EnvFiles = { ...source.EnvFiles, ...Object.fromEntries(found) };
    source = withLegacyVariables({ ...source, EnvFiles }, values, generation);
    read = readSource(source, context);
  }
  if (read.valid) source = withUsedValues(source, read.valid.project);
  if (stored.Legacy !== undefined) source = withDigests(source, base, values);

  const own = validVariables(source) ?? source.Variables;
  const differing = Object.keys(stored.Variables).filter(
    (name) =>
      ((own[name] ?? stored.Variables[name]) !== stored.Variables[name] ||
        valuesOfSource(source).Overrides.some(
          ({ Name, File }) => Name === name && File !== source.VariablesFile,
        )) &&
      !Object.hasOwn(generation.values, name),
  );
  const before = validVariables(draft) ?? draft.Variables;
  const taken = Object.keys(stored.Variables).filter(
    (name) => own[name] === stored.Variables[name] && own[name] !== before[name],
  );
  const drawn = Object.keys(generation.drawn);
  const notes = [
    drawn.length > 0 &&
      `these variables get generated values, which the cluster stores: ${drawn.join(', ')}`,
    taken.length > 0 && `these variables get their stored values: ${taken.join(', ')}`,
    differing.length > 0 &&
      `the values of ${differing.join(', ')} from the editor or the last deployment override the stored ones: to change the stored values, use "shoal env set"`,
  ];
  return { source, generation, notes: notes.filter((note) => note !== false) };
}

type Edit = Readonly<{
  draft: Source;
  base: Source | undefined;
  changed: ReadonlySet<string>;
  /** The variables of `x-generate`, for which an empty value is a placeholder. */
  generated: ReadonlySet<string>;
}>;

/** Returns the draft with all stored variables, and with only those of its own values that override them. */
function resolved({ draft, base, changed, generated }: Edit, stored: StoredValues): Source {
  const { Directory } = draft;
  const { Digests, Overrides, ListFiles } = valuesOfSource(draft);
  const isReplaced = (name: string, value: string) =>
    changed.has(name) &&
    value === valueIn(base?.Variables ?? {}, name) &&
    // After a removal, only a legacy variable has left its value among the source's own.
    (Object.hasOwn(stored.Variables, name) || Digests[name] === digestOf(value, true));
  const Variables = filtered(
    draft.Variables,
    (name, value) => !isReplaced(name, value) && !(value === '' && generated.has(name)),
  );
  const Stored = listedVariables(stored);
  const files = Object.entries(draft.EnvFiles).map(([file, text]) => {
    const [path, deployed] = [absolutePath(Directory, file), base && textOf(base, file)];
    const isOutdated = text === deployed && changed.has(storedNameOf(Directory, path));
    const earlier = new Map(definitionsIn(deployed ?? ''));
    const overrides = [...new Map(definitionsIn(text))]
      .filter(
        ([name, value]) =>
          Object.hasOwn(Stored, name) && !(generated.has(name) && EMPTY.includes(value)),
      )
      .filter(
        ([name, value]) =>
          earlier.get(name) !== value ||
          (!changed.has(name) &&
            Overrides.some(({ File, Name }) => File === file && Name === name)),
      );
    const current = isOutdated ? storedText(stored, Directory, path) : undefined;
    return {
      file,
      text: current ?? text,
      names: current === undefined ? overrides.map(([name]) => name) : [],
    };
  });
  const EnvFiles = Object.fromEntries(files.map(({ file, text }) => [file, text]));
  const imported = stored.Legacy ? stored.Imported.filter((name) => name !== VARIABLES_FILE) : [];
  return withSourceValues(
    { ...draft, Variables, EnvFiles },
    {
      Stored,
      ListFiles: [...new Set([...ListFiles, ...imported])],
      Overrides: files.flatMap(({ file, names }) => names.map((Name) => ({ File: file, Name }))),
    },
  );
}

/** The ways to write an empty value in an env file. */
const EMPTY = ['', '""', "''"];

/** Adds the legacy variables that a source refers to and lacks. They are not in `Stored`, because they reach no env file. */
function withLegacyVariables(source: Source, stored: StoredValues, { values }: Generation): Source {
  const own = validVariables(source) ?? source.Variables;
  const { interpolated } = referencesOf(source);
  const added = filtered(
    stored.Variables,
    (name, value) =>
      isLegacy(stored, name) &&
      interpolated.has(name) &&
      (own[name] === undefined || (values[name] === value && own[name] !== value)),
  );
  return { ...source, Variables: { ...source.Variables, ...added } };
}

/** Removes the stored variables that the source neither uses nor defines. `project` is the loaded source. */
export function withUsedValues(source: Source, project: Project): Source {
  const { Stored, Defaults } = valuesOfSource(source);
  const used = new Set([
    ...referencesOf(source).interpolated,
    ...[...project.envFileUses.values()].flatMap(({ names }) => names),
    ...definitionsIn(`${Defaults}${textOf(source, source.VariablesFile) ?? ''}`).map(
      ([name]) => name,
    ),
    'COMPOSE_PROFILES',
  ]);
  // A missing `.env` is valid only with a stored variable, even if each service overrides all of them.
  const hasMissingFile = [...project.envFileUses.values()].some(
    ({ files, names }) =>
      names.length === 0 &&
      files.some((path) => textOf(source, fileNameOf(source.Directory, path)) === undefined),
  );
  return withSourceValues(source, {
    Stored: filtered(Stored, (name) => hasMissingFile || used.has(name)),
  });
}

/** Records the values as applied, except for the changes that only a deployment from the project's files can apply. */
function withDigests(source: Source, base: Source | undefined, stored: StoredValues): Source {
  const left = base ? inputsBeyondEdits(base, stored) : new Set();
  const earlier = filtered(valuesOfSource(source).Digests, (name) => left.has(name));
  const Digests = { ...filtered(digestsOf(stored), (name) => !left.has(name)), ...earlier };
  return withSourceValues(source, { Digests });
}

function filtered(map: StringMap, test: (name: string, value: string) => boolean): StringMap {
  return Object.fromEntries(Object.entries(map).filter(([name, value]) => test(name, value)));
}

/** Returns a project whose secrets and configs can take their content from the stored values and from `generated`. */
export function withStoredContents(
  project: Project,
  source: Source,
  stored: StoredValues,
  generated: Generation['values'] = {},
): Project {
  const own = Object.entries(project.variables).filter(([, value]) => value !== undefined);
  return {
    ...project,
    variables: { ...stored.Variables, ...Object.fromEntries(own), ...generated },
    storedFile: (path) =>
      textOf(source, fileNameOf(source.Directory, path)) === undefined
        ? storedFile(stored, source.Directory, path)
        : undefined,
  };
}

/** A file that cannot be parsed declares nothing here. The loader reports its error. */
export function formatsOf(source: Source): Map<string, Format> {
  const parsed = (name: string) => {
    try {
      return parseYamlDocuments(textOf(source, name) ?? '', name, source.Directory);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      return [];
    }
  };
  return declaredFormats(source.Roots.flatMap(parsed));
}
