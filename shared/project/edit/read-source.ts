// Reads a source and reports all of its errors. The loader stops at its first error, so each invalid value is removed and
// the rest is loaded again.

import { isShoalError } from '../../errors.ts';
import { isList, isMapping, type Node, withEntries } from '../compose/node.ts';
import { readStack, type Stack } from '../compose/stack.ts';
import { withBuiltImages } from '../resolve/built-images.ts';
import type { Project } from '../resolve/client.ts';
import { keptBuilds } from './edit-builds.ts';
import {
  fileNameOf,
  type LoadContext,
  loadSource,
  referencesOf,
  type Source,
  textOf,
} from './source.ts';

export type ReadSource = Readonly<{
  /** The project without its invalid values. Absent if nothing valid remains. */
  valid?: Readonly<{ project: Project; stack: Stack }>;
  errors: readonly string[];
  /** The names of the Compose files that the project consists of. */
  composeFiles: ReadonlySet<string>;
  /** The names of the files that were requested but do not exist. */
  missingFiles: readonly string[];
}>;

/** Maximum number of attempts to load a source. */
const MAX_ROUNDS = 30;

export function readSource(given: Source, context: LoadContext): ReadSource {
  const [composeFiles, requested] = [new Set<string>(), new Set<string>()];
  const onRead = (name: string, kind: string) => {
    requested.add(name);
    if (kind === 'compose') composeFiles.add(name);
  };
  const removals = new Removals();
  const errors = new Set<string>();
  let source = given;
  let valid: ReadSource['valid'];
  for (let round = 0; round < MAX_ROUNDS && valid === undefined; round++) {
    try {
      const project = loadSource(source, {
        ...context,
        onRead,
        change: (file) => removals.apply(file),
      });
      const stack = project.reading(() => {
        const { builds, images } = keptBuilds(project, context.stack, []);
        const tree = withBuiltImages(project.tree, builds, images, context.meaningOf);
        return readStack(tree, context.stack, context.meaningOf);
      });
      valid = { project, stack };
    } catch (error) {
      if (!isShoalError(error)) throw error;
      const lines = error.message.split('\n').filter((line) => !/^and \d+ more$/.test(line));
      const before = errors.size;
      const causes = lines.filter((line) => !removals.explains(line));
      for (const line of causes) errors.add(line);
      const envFile = fileNameOf(
        source.Directory,
        /^(.*?), line \d+: /.exec(error.message)?.[1] ?? '',
      );
      if (errors.size > before && Object.hasOwn(source.EnvFiles, envFile))
        source = { ...source, EnvFiles: { ...source.EnvFiles, [envFile]: '' } };
      else if (!removals.add(lines)) break;
    }
  }
  const { HOME, USERPROFILE } = valid?.project.variables ?? { HOME: '' };
  // Without a home directory, `~/data` would be the path `/data` on the nodes.
  if ((HOME ?? USERPROFILE) === undefined && referencesOf(given).interpolated.has('USERPROFILE'))
    errors.add(
      'a path starts with "~", but the variable HOME is not set: set it, or use a path such as ./data',
    );
  return {
    ...(valid && { valid }),
    errors: [...errors].sort(byLocation),
    composeFiles,
    missingFiles: [...requested].filter((name) => textOf(given, name) === undefined),
  };
}

const locationOf = (error: string) => /^.*?:\d+(?=: )/.exec(error)?.[0];

const byLocation = (a: string, b: string) =>
  (locationOf(a) ?? '').localeCompare(locationOf(b) ?? '', 'en', { numeric: true });

/** Removes the values at the locations of errors, and recognizes the errors that result from these removals. */
class Removals {
  /** The locations in the order of their errors. A repeated location removes the next enclosing value in that line. */
  readonly #locations: string[] = [];
  /** The locations of the values that have lost a part. */
  readonly #damaged = new Set<string>();
  /** The keys that were removed from a top-level section, such as `services`. */
  readonly #names = new Set<string>();
  /** The number of removed values in the current attempt, and in the previous one. */
  #removed = 0;
  #removedBefore = -1;

  /** Records the errors of an attempt. Returns false if another attempt would end in the same way. */
  add(errors: readonly string[]): boolean {
    const locations = new Set(errors.flatMap((error) => locationOf(error) ?? []));
    const hasProgress = this.#removed > this.#removedBefore;
    [this.#removedBefore, this.#removed] = [this.#removed, 0];
    this.#locations.push(...locations);
    return hasProgress && locations.size > 0;
  }

  explains(error: string): boolean {
    const location = locationOf(error) ?? '';
    return (
      this.#damaged.has(location) ||
      this.#locations.includes(location) ||
      [...this.#names].some((name) => error.includes(`"${name}"`))
    );
  }

  apply(file: Node): Node {
    return this.#locations.reduce(
      (rest, location) => this.#without(rest, location, 0) ?? rest,
      file,
    );
  }

  /** Returns the node without the innermost values at a location, or undefined if the node itself is such a value. */
  #without(node: Node, location: string, depth: number): Node | undefined {
    const { value, place } = node;
    const own = `${place.file}:${place.line}`;
    const before = this.#removed;
    const kept = (child: Node, key: string) => {
      const rest = this.#without(child, location, depth + 1);
      if (rest !== undefined) return rest;
      if (depth === 0) this.#damaged.add(own);
      if (depth === 1) this.#names.add(key);
      // The other keys of a service are read only if it has an image.
      return depth === 2 && key === 'image' ? { ...child, value: 'image' } : undefined;
    };
    let rest = node;
    if (isList(value)) rest = { ...node, value: value.flatMap((each) => kept(each, '') ?? []) };
    else if (isMapping(value)) {
      const entries = [...value].flatMap(([key, each]) => {
        const child = kept(each, key);
        return child === undefined ? [] : [[key, child] as const];
      });
      rest = withEntries(node, entries);
    }
    // The first line of a file is also the location of its first key.
    if (depth === 0) return rest;
    if (this.#removed > before) this.#damaged.add(own);
    else if (own === location) {
      this.#removed++;
      return undefined;
    }
    return rest;
  }
}
