import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Note } from '../../../shared/project/compose/check.ts';
import type { Variables } from '../../../shared/project/compose/interpolate.ts';
import { loadCompose } from '../../../shared/project/compose/load.ts';
import { ALL_COMPOSE, type MeaningOf } from '../../../shared/project/compose/meaning.ts';
import { mountPathOf } from '../../../shared/project/compose/paths.ts';
import { activeProfiles } from '../../../shared/project/compose/profiles.ts';
import { UNSET_IN_DOTENV, unsetText } from '../../../shared/project/compose/unset-variables.ts';
import type { Conflict, StoredReach } from '../../../shared/project/compose/variable-list.ts';
import type { ProjectInputs } from '../../../shared/project/edit/capture.ts';
import { contentSources } from '../../../shared/project/edit/references.ts';
import type { Project } from '../../../shared/project/resolve/client.ts';
import { COMMIT_VARIABLE } from '../../../shared/project/resolve/kept-commit.ts';
import type { Generation } from '../../../shared/project/values/generation.ts';
import {
  ANY_VARIABLE,
  storedNameOf,
  VARIABLES_FILE,
} from '../../../shared/project/values/names.ts';
import {
  listedVariables,
  NO_VALUES,
  type StoredValues,
  storedFile,
  storedText,
} from '../../../shared/project/values/stored.ts';
import { checkedInnerFile } from '../../../shared/project/values/x-generate.ts';
import { type Checkout, checkoutOf } from '../../files/io/checkout.ts';
import { bytesIn, readComposeText } from '../../files/io/input-file.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import { environmentOfStack, rejectDefaultVariables, variablesFileOf } from '../environment.ts';
import {
  defaultFiles,
  environmentsOf,
  locate,
  noComposeFile,
  type ProjectNames,
  parsed,
  requireKnown,
  yaml,
} from './locate.ts';
import { omittedError, omittedVariables } from './omitted-variables.ts';
import { overriddenNotes } from './overridden-inputs.ts';
import { withStoredVariables } from './stored-variables.ts';
import { variablesFiles, variablesIn } from './variables.ts';

/** The values of `--project-directory` and `--environment`. */
export type ProjectOptions = Readonly<{
  directory?: string | undefined;
  environment?: string | undefined;
}>;

export type ValueOptions = Readonly<{
  /** Reads the stored values of the project's stack. They supply the variables and files that the project lacks. */
  storedValues?: (project: ProjectIdentity) => Promise<StoredValues>;
  /** Set if all files of the project are committed, so that Git need not be asked. */
  isCheckout?: boolean | undefined;
  /** Receives the name of each variable and file that the project needs and lacks, also if loading then fails. */
  onMissing?: ((name: string) => void) | undefined;
}>;

/** The parts of a project that select its stack. They never depend on stored values. */
export type ProjectIdentity = ProjectNames &
  Readonly<{
    /** Returns the environment for which `x-environments` names a stack. */
    environmentOfStack(stack: string): string | undefined;
  }>;

/** The parsed Compose files of a project, before their variables are resolved. */
export type ProjectFiles = ProjectIdentity &
  Readonly<{
    stored: StoredValues;
    generation: Generation;
    /** The absolute path against which relative paths are resolved. */
    directory: string;
    checkout: Checkout | undefined;
    /** `stack` is the value of `COMPOSE_PROJECT_NAME` in the files. */
    load(meaningOf?: MeaningOf, stack?: string): Project;
    /** The files that have been read so far. Each call of `load` can add some. */
    inputs: ProjectInputs;
    /**
     * Returns the absolute paths of all Compose files and env files that have been read so far.
     * Call it after `load`, which reads the files of `include`, `extends` and `env_file`.
     */
    filesRead(): string[];
  }>;

/**
 * Reads the given Compose files. If none is given, reads those in `COMPOSE_FILE`, or else the default files of the
 * working directory. `-` means standard input. Relative paths are resolved against the directory of the first file.
 * `envFiles`, or else a `.env` file in that directory, supply variables that are not set in the environment.
 *
 * With an environment, `compose.NAME.yaml` replaces the override file, and `.env.NAME` replaces `.env`.
 */
export async function readProject(
  given: readonly string[],
  profiles: readonly string[],
  envFiles: readonly string[] = [],
  options: ProjectOptions & ValueOptions = {},
): Promise<ProjectFiles> {
  const { environment, storedValues, isCheckout = false, onMissing } = options;
  const local = { envFiles, environment };
  const located = await locate(given, local, options.directory);
  if (located === undefined) throw noComposeFile(options.directory);
  const { own, names, listedBy } = located;
  requireKnown([names.name, names.fileName]);
  const identity = {
    ...names,
    environmentOfStack: (stack: string) => environmentOfStack(own.roots, stack),
  };
  const stored = (await storedValues?.(identity)) ?? NO_VALUES;
  const storedInputs = withStoredVariables(own, local, stored, isCheckout);
  const { generation, values, selection: sources, overrides, isPreferred } = storedInputs;
  const dotenvNotes = new Map<string, Note>();
  const conflicts: Conflict[] = [];
  const project = variablesIn(own.directory, sources, 'compose', undefined, {
    onConflict: (conflict) => conflicts.push({ ...conflict, file: resolve(conflict.file) }),
    onUnset(name, file, line) {
      onMissing?.(name);
      const place = { file, line, directory: own.directory };
      dotenvNotes.set(`${file}:${line}`, { place, path: '', text: UNSET_IN_DOTENV });
    },
  });
  for (const name of own.roots.flatMap((root) => contentSources(root, 'environment')))
    if (project[name] === undefined) onMissing?.(name);
  const variablesFile = environment === undefined ? VARIABLES_FILE : variablesFileOf(environment);
  const listFiles = [...new Set([VARIABLES_FILE, variablesFile, ...stored.Imported])];
  const isListFile = (path: string) => listFiles.includes(storedNameOf(own.directory, path));
  const storedAt = (path: string) => {
    const [name, data] = [
      storedNameOf(own.directory, path),
      storedFile(stored, own.directory, path),
    ];
    if (!existsSync(path)) {
      if (data === undefined) onMissing?.(name);
      return data;
    }
    return data && (Buffer.from(data).equals(bytesIn(path)) || isPreferred(path, name))
      ? undefined
      : data;
  };
  const exists = (path: string) => existsSync(path) || storedAt(path) !== undefined;
  const { parseYaml } = await yaml();
  // The Swarm meaning ignores COMPOSE_FILE.
  const defaults = listedBy && environment === undefined ? defaultFiles(options.directory) : [];
  const older = defaults.length > 0 ? await parsed(defaults, options.directory) : own;
  const swarm = { roots: older.roots, variables: variablesIn(older.directory, sources, 'swarm') };
  let usesSwarm = false;

  const [composeFiles, otherFiles] = [new Map(own.texts), new Map<string, string>()];
  const substitutes = new Map<string, string>();
  const variablesPaths = variablesFiles(own.directory, sources, 'compose').map((path) =>
    resolve(path),
  );
  const inputs: ProjectInputs = {
    directory: own.directory,
    roots: own.texts.map(([path]) => path),
    composeFiles,
    otherFiles,
    substitutes,
    variablesFiles: variablesPaths,
    profiles,
    ...(values.Legacy && {
      values: { stored: values, listFiles, variablesTexts: variablesPaths.map(readComposeText) },
    }),
  };
  const referenced = new Set<string>();
  const recorded = (files: Map<string, string>, path: string, actual = path) => {
    const isStored = files === otherFiles && storedAt(actual) !== undefined;
    const text =
      (isStored ? storedText(stored, own.directory, actual) : undefined) ?? readComposeText(actual);
    files.set(path, text);
    referenced.add(actual);
    if (actual !== path) substitutes.set(actual, path);
    return text;
  };
  const listed = Object.keys(listedVariables(values));
  // An `env_file: .env` must not pass the default variables to an environment.
  const actualPath = (path: string) =>
    environment !== undefined && resolve(path) === join(own.directory, VARIABLES_FILE)
      ? join(own.directory, variablesFile)
      : path;
  const otherText = (path: string) => {
    const actual = actualPath(path);
    noteRead(actual);
    if (exists(actual)) return recorded(otherFiles, path, actual);
    if (listed.length === 0 && isListFile(path)) onMissing?.(ANY_VARIABLE);
    if (environment === undefined || actual === path || !existsSync(path)) return undefined;
    const omitted = omittedVariables(own.directory, environment, values);
    for (const name of omitted) onMissing?.(name);
    if (listed.length === 0 || omitted.length > 0) throw omittedError(environment, omitted);
    return undefined;
  };
  const reach: StoredReach = {
    names: listed,
    isListFile,
    overrides(definition) {
      const file = actualPath(definition.file);
      // The project's variables already have the values of its own env files.
      if (inputs.variablesFiles.includes(file) || storedAt(file) !== undefined) return false;
      return overrides({ ...definition, file });
    },
  };

  const checkout = checkoutOf(own.directory);
  const ofCommit = checkout && { [COMMIT_VARIABLE]: checkout.commit };

  const load = (meaningOf: MeaningOf = ALL_COMPOSE, stack = names.name): Project => {
    const variables: Variables = { ...ofCommit, ...project, COMPOSE_PROJECT_NAME: stack };
    const unset = new Map<string, Note>();
    const loaded = loadCompose(own.roots, {
      variables,
      variablesFile,
      stored: reach,
      meaningOf,
      ...(meaningOf !== ALL_COMPOSE && { swarm }),
      profiles: activeProfiles(profiles, variables),
      files: {
        parse: (path, base) =>
          checkedInnerFile(parseYaml(recorded(composeFiles, path), path, base), variables),
        text: otherText,
      },
      unset: (variable, location) => {
        onMissing?.(variable);
        const text = unsetText(variable, variablesFile);
        if (!unset.has(variable)) unset.set(variable, { place: location, path: '', text });
        return '';
      },
    });
    if (environment !== undefined)
      rejectDefaultVariables(loaded, mountPathOf(join(own.directory, '.env')), environment);
    // Secrets take their content from these variables, and services of both meanings can share a secret.
    const isMixed = Object.keys(loaded.tree.services ?? {}).some(
      (key) => meaningOf(key) === 'swarm',
    );
    usesSwarm ||= isMixed;
    const shared = isMixed ? { ...variables, ...swarm.variables } : variables;
    const ofServices = [...loaded.envFileUses.values()]
      .flatMap((use) => use.conflicts.map((one) => ({ ...one, file: actualPath(one.file) })))
      .filter(({ file }) => !inputs.variablesFiles.includes(file));
    const subject = { stack, directory: own.directory };
    const overridden = overriddenNotes(subject, storedInputs, [...conflicts, ...ofServices]);
    return {
      ...loaded,
      unsetVariables: [...unset.keys()],
      notes: [...dotenvNotes.values(), ...overridden, ...unset.values(), ...loaded.notes],
      variables: shared,
      storedFile: storedAt,
    };
  };
  const filesRead = () => {
    const ofSwarm = usesSwarm
      ? [...older.texts.map(([path]) => path), ...variablesFiles(older.directory, sources, 'swarm')]
      : [];
    const all = [
      ...inputs.roots,
      ...inputs.variablesFiles,
      ...(listedBy ?? []),
      ...referenced,
      ...ofSwarm,
    ];
    return [...new Set(all.map((path) => resolve(path)))];
  };
  return {
    ...identity,
    stored,
    generation,
    directory: own.directory,
    checkout,
    load,
    inputs,
    filesRead,
  };
}

/**
 * Returns the names that `readProject` would, or undefined if there is no Compose file. A required variable that is not
 * set is an error only if a name depends on it.
 */
export async function readProjectNames(
  given: readonly string[],
  envFiles: readonly string[] = [],
  { directory, environment }: ProjectOptions = {},
): Promise<ProjectNames | undefined> {
  const located = await locate(given, { envFiles, environment }, directory);
  if (located === undefined) {
    if (directory === undefined && environment === undefined) return undefined;
    throw noComposeFile(directory);
  }
  const { name, fileName, environment: found } = located.names;
  requireKnown([name, fileName, found?.context ?? '']);
  return located.names;
}

/** Returns the environments of the project, or none if there is no Compose file. */
export async function readEnvironments(
  given: readonly string[],
  directory: string | undefined,
): Promise<string[]> {
  const paths = given.length > 0 ? given : defaultFiles(directory).slice(0, 1);
  return paths.length === 0 ? [] : environmentsOf(await parsed(paths, directory));
}
