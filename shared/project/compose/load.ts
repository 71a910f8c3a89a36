import { isRemoteContext } from '../../docker/build-context.ts';
import { isShoalError, messageOf, ShoalError } from '../../errors.ts';
import { parseJson } from '../../json/fields.ts';
import { canonicalService } from './canonical.ts';
import { check, type Note, noteText, once } from './check.ts';
import { withServiceReferences } from './container-references.ts';
import { atFile, parseDotenv } from './dotenv.ts';
import { type EnvFileUse, withEnvironment } from './environment.ts';
import { interpolated, type Variables } from './interpolate.ts';
import { ALL_COMPOSE, type Meaning, type MeaningOf } from './meaning.ts';
import { mergedFiles, mergedServices, pairsAsMapping, withIncluded } from './merge-files.ts';
import { mistakeNotes, type PathNote } from './mistake-notes.ts';
import { withOlderServices } from './mixed-meanings.ts';
import {
  type Change,
  childOf,
  eachOf,
  entriesOf,
  entryText,
  errorAt,
  inside,
  isList,
  isMapping,
  type Node,
  type Place,
  placesOf,
  plainTree,
  withChild,
  withEntries,
} from './node.ts';
import { absolutePath, directoryOf, homeOf, mountPathOf } from './paths.ts';
import { seccompFile } from './privileges.ts';
import { isTree, PlaceError, type Tree } from './reader.ts';
import { withValidServiceKeys } from './service-keys.ts';
import { unappliedKeys } from './unapplied-keys.ts';
import { type UnsetVariable, unsetHint } from './unset-variables.ts';
import { unusedPoolNotes } from './unused-pools.ts';
import type { StoredReach } from './variable-list.ts';
import { withVolumesFrom } from './volumes-from.ts';
import { withPosixBindSources } from './windows-binds.ts';

/** Provides access to the other files that a Compose file refers to. */
export interface ComposeFiles {
  /** Parses another Compose file, whose relative paths are resolved against `directory`. */
  parse(path: string, directory: string): Node;
  /** Returns the contents of a text file, or undefined if it does not exist. */
  text(path: string): string | undefined;
}

export type LoadOptions = Readonly<{
  variables: Variables;
  /** The name of the file in which the user sets variables, for messages. The default is `.env`. */
  variablesFile?: string;
  /** Adds the stack's stored variables to the env files of the services. */
  stored?: StoredReach;
  profiles: readonly string[];
  files: ComposeFiles;
  /** By default, all services have the Compose meaning. */
  meaningOf?: MeaningOf;
  /** The files and variables for the services with the Swarm meaning, if they differ from those of the project. */
  swarm?: Readonly<{ roots: readonly Node[]; variables: Variables }>;
  /** Returns the substitute for an unset variable, or throws if unset variables are not allowed. */
  unset: (name: string, place: Place) => string;
}>;

export type Loaded = Readonly<{
  /** The merged file, with variables, anchors, `extends`, `include`, `env_file` and relative paths resolved. */
  tree: Tree;
  /** The keys that are not applied, and the values that are likely to be misread. */
  notes: readonly Note[];
  /** The absolute paths of the bind sources that the files give as relative paths. */
  relativeSources: ReadonlySet<string>;
  /** The keys of the secrets that builds use, including the builds of services in inactive profiles. */
  buildSecrets: ReadonlySet<string>;
  /** The profiles of each service that `tree` omits because none of them is active. */
  inactiveProfiles: ReadonlyMap<string, readonly string[]>;
  /** The env files of each service that has any. */
  envFileUses: ReadonlyMap<string, EnvFileUse>;
  placeOf(path: string): Place;
  /** Calls a function that reads `tree`, and adds the source file and line to any PlaceError that it throws. */
  reading<T>(read: () => T): T;
}>;

/**
 * Loads and merges Compose files, with later files overriding earlier ones. Throws ShoalError `invalid-argument` that
 * names the file and line.
 */
export function loadCompose(roots: readonly Node[], given: LoadOptions): Loaded {
  const notes: Note[] = [];
  const unset: UnsetVariable[] = [];
  const options: LoadOptions = {
    ...given,
    unset: (name, place) => {
      unset.push({ name, place });
      return given.unset(name, place);
    },
  };
  const { meaningOf = ALL_COMPOSE, swarm } = options;
  const own = { roots, variables: options.variables };
  const read = (meaning: Meaning, from = own) =>
    new Loader(options, meaning).merged(from.roots, from.variables);
  let merged = read('compose');
  const meanings = new Set(entriesOf(childOf(merged, 'services')).map(([key]) => meaningOf(key)));
  if (meanings.has('compose-0.3'))
    merged = withOlderServices(merged, read('compose-0.3'), 'compose-0.3', meaningOf);
  if (swarm || meanings.has('swarm'))
    merged = withOlderServices(merged, read('swarm', swarm), 'swarm', meaningOf);
  const canonical = withPart(
    withValidServiceKeys(withoutEmptyNames(merged), notes),
    'services',
    (name, service) => canonicalService(name, service, meaningOf(name), notes),
  );
  const inactiveProfiles = inactiveProfilesOf(canonical, options);
  const active = withServiceReferences(
    withoutInactive(canonical, inactiveProfiles),
    options.variables.COMPOSE_PROJECT_NAME,
  );
  const envFileUses = new Map<string, EnvFileUse>();
  const file = withPart(active, 'services', (name, service) => {
    const meaning = meaningOf(name);
    const { variables } = (meaning === 'swarm' && swarm) || options;
    const onEnvFiles = (use: EnvFileUse) => envFileUses.set(name, use);
    return withEnvironment(service, { ...options, variables, meaning, notes, onEnvFiles });
  });
  const { faults, idle } = check(file, meaningOf);
  if (faults.length > 0) {
    const more = faults.length - MAX_REPORTED_ERRORS;
    const lines = [
      ...faults
        .slice(0, MAX_REPORTED_ERRORS)
        .map(
          (fault) => noteText(fault) + unsetHint(unset, merged, fault.path, options.variablesFile),
        ),
      ...(more > 0 ? [`and ${more} more`] : []),
    ];
    throw new ShoalError('invalid-argument', lines.join('\n'));
  }
  const relativeSources = new Set<string>();
  const found = withPaths(
    withSeccompProfiles(withVolumesFrom(file, meaningOf, notes), options),
    homeOf(options.variables),
    relativeSources,
  );
  const places = placesOf(found);
  const tree = plainTree(found);
  const placeOf = (path: string) => nearestPlace(places, path);
  const reading = <T>(read: () => T): T => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof PlaceError)) throw error;
      const profiles =
        entriesOf(childOf(file, 'services')).length === 0 ? profilesOf(canonical) : [];
      const hint =
        profiles.length > 0
          ? `, but every service is in a profile (${profiles.join(', ')}): enable one with --profile ${profiles[0]} or COMPOSE_PROFILES`
          : unsetHint(unset, merged, error.path, options.variablesFile);
      throw errorAt(placeOf(error.path), error.message + hint);
    }
  };
  const limits = reading((): PathNote[] => [...unusedPoolNotes(tree), ...mistakeNotes(tree)]).map(
    ({ path, at = path, text }) => ({ path, text, place: placeOf(at) }),
  );
  const unapplied = reading(() => unappliedKeys(tree)).map(
    (key): Note => ({ ...key, place: placeOf(key.path), isStanding: !key.refuses }),
  );
  return {
    tree,
    notes: [...notes, ...once(unapplied), ...idle, ...limits],
    relativeSources,
    buildSecrets: buildSecretsOf(canonical),
    inactiveProfiles,
    envFileUses,
    placeOf,
    reading,
  };
}

function buildSecretsOf(file: Node): ReadonlySet<string> {
  const keys = entriesOf(childOf(file, 'services')).flatMap(([, service]) => {
    const secrets = childOf(childOf(service, 'build'), 'secrets')?.value ?? null;
    return isList(secrets) ? secrets.map((each) => (childOf(each, 'source') ?? each).value) : [];
  });
  return new Set(keys.map(String));
}

/** Maximum number of errors that are listed. The rest are only counted. */
const MAX_REPORTED_ERRORS = 20;

/** Returns the location of the value at `path`, or of its nearest existing ancestor. */
function nearestPlace(places: ReadonlyMap<string, Place>, path: string): Place {
  for (
    let at = path;
    at !== '';
    at = at.slice(0, Math.max(at.lastIndexOf('.'), at.lastIndexOf('['), 0))
  ) {
    const place = places.get(at);
    if (place !== undefined) return place;
  }
  return places.get('') ?? { file: '', line: 1, directory: '' };
}

/** Maximum nesting depth of included files. */
const MAX_INCLUDE_DEPTH = 50;

class Loader {
  readonly #options: LoadOptions;
  readonly #meaning: Meaning;

  constructor(options: LoadOptions, meaning: Meaning) {
    this.#meaning = meaning;
    this.#options = options;
  }

  merged(roots: readonly Node[], variables: Variables, depth = 0): Node {
    const files = roots.map((root) => this.#file(root, variables, depth));
    const [first, ...others] = files;
    if (first === undefined) throw new ShoalError('invalid-argument', 'expected a compose file');
    const { place } = first;
    const withContext = (build: Node) =>
      isMapping(build.value) && childOf(build, 'context') === undefined
        ? withChild(build, 'context', { value: '.', place })
        : build;
    return inside(
      'services',
      eachOf(inside('build', withContext)),
    )(others.reduce(mergedFiles, first));
  }

  #file(root: Node, variables: Variables, depth: number): Node {
    const { place } = root;
    if (depth > MAX_INCLUDE_DEPTH)
      throw errorAt(place, 'compose files include each other in a cycle');
    if (!isMapping(root.value)) {
      throw errorAt(place, 'a compose file must have a "services" key with at least one service');
    }
    const file = interpolated(root, variables, this.#options.unset, this.#meaning);
    const entries = entriesOf(file).filter(([key]) => key !== 'include');
    const own = inside('services', eachOf(withPosixBindSources))(withEntries(file, entries));
    const include = childOf(file, 'include');
    const included = include && isList(include.value) ? include.value : [];
    const whole = included.reduce((all, each) => this.#included(all, each, variables, depth), own);
    const extended = (service: Node) => this.#extended(service, whole, variables, []);
    return inside('services', eachOf(extended))(whole);
  }

  /** Loads an `include` entry as a separate project with its own directory and `.env`, and adds it to `file`. */
  #included(file: Node, entry: Node, variables: Variables, depth: number): Node {
    const { directory } = entry.place;
    const pathsOf = (node: Node | undefined) =>
      (node === undefined ? [] : isList(node.value) ? node.value : [node]).map((each) =>
        absolutePath(directory, entryText(each)),
      );
    const paths = pathsOf(isMapping(entry.value) ? childOf(entry, 'path') : entry);
    const [first] = paths;
    if (first === undefined) throw errorAt(entry.place, 'include requires a file path');
    const [project = directoryOf(first)] = pathsOf(childOf(entry, 'project_directory'));
    const environments = pathsOf(childOf(entry, 'env_file'));
    const own = (environments.length > 0 ? environments : [`${project}/.env`]).flatMap((path) => {
      const text = this.#options.files.text(path);
      if (text !== undefined)
        return [atFile(path, () => parseDotenv(text, variables, { meaning: this.#meaning }))];
      if (environments.length === 0) return [];
      throw errorAt(entry.place, `${path} does not exist`);
    });
    const roots = paths.map((path) => this.#parse(path, project, entry.place));
    const other = this.merged(roots, Object.assign({}, ...own, variables), depth + 1);
    return withIncluded(file, other);
  }

  #extended(given: Node, file: Node, variables: Variables, seen: readonly string[]): Node {
    const service = withPosixBindSources(given);
    const extended = childOf(service, 'extends');
    if (extended === undefined) return service;
    const { place } = extended;
    const name = String(
      (isMapping(extended.value) ? childOf(extended, 'service') : extended)?.value ?? '',
    );
    const other = childOf(extended, 'file');
    const path =
      other === undefined ? place.file : absolutePath(other.place.directory, String(other.value));
    const key = `${name} of ${path}`;
    if (seen.includes(key)) throw errorAt(place, `services extend each other in a cycle: ${key}`);
    const baseFile =
      other === undefined
        ? file
        : interpolated(
            this.#parse(path, directoryOf(path), place),
            variables,
            this.#options.unset,
            this.#meaning,
          );
    const found = childOf(childOf(baseFile, 'services'), name);
    if (found === undefined)
      throw errorAt(place, `extends: service "${name}" not found in ${path || 'this file'}`);
    const base = this.#extended(found, baseFile, variables, [...seen, key]);
    const own = withEntries(
      service,
      entriesOf(service).filter(([each]) => each !== 'extends'),
    );
    return mergedServices(base, own);
  }

  #parse(path: string, directory: string, from: Place): Node {
    try {
      return this.#options.files.parse(path, directory);
    } catch (error) {
      if (isShoalError(error) && error.message.startsWith(path)) throw error;
      throw errorAt(from, messageOf(error));
    }
  }
}

/** Maps the entries of a top-level section, such as `services`. An entry is removed if `change` returns undefined. */
function withPart(
  file: Node,
  part: string,
  change: (name: string, node: Node) => Node | undefined,
): Node {
  const node = childOf(file, part);
  if (node === undefined || !isMapping(node.value)) return file;
  const entries = entriesOf(node).flatMap(([name, each]) => {
    const changed = change(name, each);
    return changed === undefined ? [] : [[name, changed] as const];
  });
  return withEntries(file, [...entriesOf(file), [part, withEntries(node, entries)]]);
}

/** Removes the keys for which Compose treats an empty string, usually from an unset variable, as absent. */
function withoutEmptyNames(file: Node): Node {
  const without = (keys: readonly string[]) => (_: string, node: Node) =>
    isMapping(node.value)
      ? withEntries(
          node,
          entriesOf(node).filter(([key, { value }]) => value !== '' || !keys.includes(key)),
        )
      : node;
  return ['networks', 'volumes', 'secrets', 'configs'].reduce(
    (all, part) => withPart(all, part, without(['name', 'driver'])),
    withPart(file, 'services', without(['image', 'platform'])),
  );
}

function ownProfiles(service: Node): string[] {
  const own = childOf(service, 'profiles');
  return own && isList(own.value) ? own.value.map(entryText) : [];
}

function profilesOf(file: Node): string[] {
  return [
    ...new Set(entriesOf(childOf(file, 'services')).flatMap(([, each]) => ownProfiles(each))),
  ];
}

function inactiveProfilesOf(file: Node, { profiles }: LoadOptions): Loaded['inactiveProfiles'] {
  const disabled = new Map<string, readonly string[]>();
  for (const [name, service] of entriesOf(childOf(file, 'services'))) {
    const names = ownProfiles(service);
    const isActive =
      names.length === 0 || names.some((each) => profiles.includes(each)) || profiles.includes('*');
    if (!isActive) disabled.set(name, names);
  }
  return disabled;
}

/** Removes the services whose profiles are not active. */
function withoutInactive(file: Node, disabled: Loaded['inactiveProfiles']): Node {
  return withPart(file, 'services', (name, service) => {
    if (disabled.has(name)) return undefined;
    const needs = childOf(service, 'depends_on');
    if (needs === undefined) return service;
    const isNeeded = ([other, node]: readonly [string, Node]) => {
      const names = disabled.get(other);
      if (names === undefined) return true;
      if (childOf(node, 'required')?.value === false) return false;
      throw errorAt(
        node.place,
        `service ${name} depends on ${other}, which is only enabled with --profile ${names.join(', ')}`,
      );
    };
    const list = isList(needs.value) ? needs.value : [];
    for (const each of list) isNeeded([String(each.value), each]);
    if (!isMapping(needs.value)) return service;
    const kept = withEntries(needs, entriesOf(needs).filter(isNeeded));
    return withEntries(service, [...entriesOf(service), ['depends_on', kept]]);
  });
}

/** Inlines seccomp profiles into the services, because the profile files do not exist on the nodes. */
function withSeccompProfiles(file: Node, { files, variables }: LoadOptions): Node {
  const inlined = (option: Node): Node => {
    const name = seccompFile(String(option.value));
    if (name === undefined) return option;
    const path = absolutePath(option.place.directory, name, homeOf(variables));
    const text = files.text(path);
    if (text === undefined) throw errorAt(option.place, `${path} does not exist`);
    if (!isTree(parseJson(text)))
      throw errorAt(option.place, `${path} is not a JSON seccomp profile`);
    return { ...option, value: `seccomp=${text.trim().replaceAll(/\n\s*/g, '')}` };
  };
  return withPart(file, 'services', (_, service) => {
    const all = childOf(service, 'security_opt');
    if (all === undefined || !isList(all.value)) return service;
    return withEntries(service, [
      ...entriesOf(service),
      ['security_opt', { ...all, value: all.value.map(inlined) }],
    ]);
  });
}

/** Resolves each relative path against the directory of the file that contains it. */
function withPaths(file: Node, home: string, relativeSources: Set<string>): Node {
  const resolving =
    (resolve: (directory: string, path: string) => string) =>
    (node: Node): Node => {
      const { value, place } = node;
      if (typeof value !== 'string' || place.directory === '') return node;
      return { ...node, value: resolve(place.directory, value) };
    };
  const mountPath = (directory: string, path: string) =>
    path.startsWith('/')
      ? absolutePath('/', path)
      : mountPathOf(absolutePath(directory, path, home));
  const absolute = resolving((directory, path) => absolutePath(directory, path, home));
  const mounted = resolving(mountPath);
  const volume = (node: Node): Node => {
    const { value, place } = node;
    const isBind = childOf(node, 'type')?.value === 'bind';
    const given = isBind ? childOf(node, 'source') : node;
    const [relative] =
      (isBind ? /^[^/~].*/s : /^\.[^:]*/).exec(
        typeof given?.value === 'string' ? given.value : '',
      ) ?? [];
    if (given && relative !== undefined)
      relativeSources.add(mountPath(given.place.directory, relative));
    if (typeof value === 'string' && place.directory !== '') {
      const [, source, rest = ''] = /^([.~][^:]*)(:.*)$/s.exec(value) ?? [];
      return source === undefined
        ? node
        : { ...node, value: mountPath(place.directory, source) + rest };
    }
    return isBind ? inside('source', mounted)(node) : node;
  };
  const context = (node: Node): Node =>
    isRemoteContext(String(node.value)) ? node : absolute(node);
  const eachValue = (change: Change) => (node: Node) => eachOf(change)(pairsAsMapping(node));
  const namedContext = (node: Node) =>
    String(node.value).startsWith('service:') ? node : context(node);
  const build = (node: Node) =>
    [
      inside('context', context),
      inside('additional_contexts', eachValue(namedContext)),
      inside('ssh', eachValue(absolute)),
    ].reduce((all, change) => change(all), context(node));
  const services = withPart(file, 'services', (_, service) =>
    inside('build', build)(inside('volumes', eachOf(volume))(service)),
  );
  const bindDevice = (options: Node): Node =>
    childOf(options, 'o')?.value === 'bind' ? inside('device', mounted)(options) : options;
  const volumes = withPart(services, 'volumes', (_, each) =>
    (childOf(each, 'driver')?.value ?? 'local') === 'local'
      ? inside('driver_opts', bindDevice)(each)
      : each,
  );
  return ['secrets', 'configs'].reduce(
    (all, part) => withPart(all, part, (_, each) => inside('file', absolute)(each)),
    volumes,
  );
}
