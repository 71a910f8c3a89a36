// Completes the source of an edit with the stored values of its stack. As in the CLI, the source's own values come first.

import { isShoalError } from '../../errors.ts';
import { parseYamlDocuments } from '../compose/io/yaml.ts';
import { absolutePath } from '../compose/paths.ts';
import type { Project } from '../resolve/client.ts';
import { type Generation, planGeneration } from '../values/generation.ts';
import { type StoredValues, storedFile, storedText } from '../values/stored.ts';
import { declaredFormats, type Format } from '../values/x-generate.ts';
import { readSource } from './read-source.ts';
import { fileNameOf, type LoadContext, referencesOf, type Source, textOf } from './source.ts';
import { validVariables } from './variables.ts';

export type CompletedSource = Readonly<{
  /** Has the stored env files and interpolated variables, but not the contents of secrets, which a release does not keep. */
  source: Source;
  generation: Generation;
  notes: readonly string[];
}>;

export function completeSource(
  given: Source,
  stored: StoredValues,
  context: LoadContext,
  draw: (format: Format, name: string) => string,
): CompletedSource {
  const own = validVariables(given) ?? given.Variables;
  const generation = planGeneration(formatsOf(given), own, stored, draw);
  const added = Object.entries({ ...stored.Variables, ...generation.values }).filter(
    ([name, value]) =>
      own[name] === undefined || (Object.hasOwn(generation.values, name) && own[name] !== value),
  );
  const withVariables = (source: Source): Source => {
    const { interpolated } = referencesOf(source);
    const used = added.filter(([name]) => interpolated.has(name));
    return { ...source, Variables: { ...source.Variables, ...Object.fromEntries(used) } };
  };
  let source = withVariables(given);
  // The loader stops at a missing file, so each round can reveal further ones.
  for (const _ of Object.keys(stored.Files)) {
    const found = readSource(source, context).missingFiles.flatMap((name) => {
      const text = storedText(stored, source.Directory, absolutePath(source.Directory, name));
      return text === undefined ? [] : [[name, text] as const];
    });
    if (found.length === 0) break;
    source = withVariables({
      ...source,
      EnvFiles: { ...source.EnvFiles, ...Object.fromEntries(found) },
    });
  }
  const differing = Object.keys(stored.Variables).filter(
    (name) =>
      (own[name] ?? stored.Variables[name]) !== stored.Variables[name] &&
      !Object.hasOwn(generation.values, name),
  );
  const [drawn, taken] = [
    Object.keys(generation.drawn),
    Object.keys(source.Variables).filter(
      (name) => own[name] === undefined && Object.hasOwn(stored.Variables, name),
    ),
  ];
  const notes = [
    drawn.length > 0 &&
      `these variables get generated values, which the cluster stores: ${drawn.join(', ')}`,
    taken.length > 0 && `these variables get their stored values: ${taken.join(', ')}`,
    differing.length > 0 &&
      `the editor's values of ${differing.join(', ')} differ from the stored ones, which "shoal deploy" can apply again: to change those, use "shoal env set"`,
  ];
  return { source, generation, notes: notes.filter((note) => note !== false) };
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
function formatsOf(source: Source): Map<string, Format> {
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
