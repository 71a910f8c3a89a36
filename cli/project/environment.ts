// Derives the files, the stack and the context of `--environment NAME`.

import { ShoalError } from '../../shared/errors.ts';
import { interpolated, type Variables } from '../../shared/project/compose/interpolate.ts';
import type { Loaded } from '../../shared/project/compose/load.ts';
import {
  childOf,
  entriesOf,
  errorAt,
  isMapping,
  type Node,
} from '../../shared/project/compose/node.ts';
import { Entry } from '../../shared/project/compose/reader.ts';
import { nearest } from '../../shared/text/nearest.ts';
import { UsageError } from '../command-line/arguments.ts';

const KEY = 'x-environments';

/** An entry of `x-environments`. */
type Settings = Readonly<{ stack?: string; context?: string }>;
export type DeclaredEnvironments = ReadonlyMap<string, Settings>;

export type Environment = Readonly<{
  name: string;
  stack: string;
  context: string | undefined;
  /** The stacks of the project without an environment, and of its other environments. */
  otherStacks: readonly string[];
  /** Returns the stacks as which the project can have run before it had environments. No environment has them. */
  formerStacks(): readonly string[];
}>;

export function variablesFileOf(environment: string): string {
  return `.env.${environment}`;
}

/** Returns the environment that a file belongs to, such as `staging` for `compose.staging.yaml` or `.env.staging`. */
export function environmentOfFile(file: string): string | undefined {
  const [, ofCompose, ofVariables] =
    /^(?:(?:docker-)?compose\.([a-z0-9][a-z0-9_-]*)\.ya?ml|\.env\.([a-z0-9][a-z0-9_-]*))$/.exec(
      file,
    ) ?? [];
  const name = ofCompose ?? ofVariables;
  return name === undefined || NO_ENVIRONMENTS.includes(name) ? undefined : name;
}

/** Suffixes of file names that have another meaning. */
const NO_ENVIRONMENTS = ['override', 'example', 'sample', 'template'];

export const isEnvironmentName = (name: string): boolean =>
  environmentOfFile(variablesFileOf(name)) === name;

/** No file of the project names the environment. */
export class UnknownEnvironmentError extends UsageError {
  /** Whether the project has an environment with a similar name. */
  readonly isSimilar: boolean;
  constructor(message: string, isSimilar: boolean) {
    super(message);
    this.isSimilar = isSimilar;
  }
}

/** Throws a UsageError unless `name` is one of the project's environments. A typo would otherwise create a stack. */
export function requireEnvironment(name: string, known: readonly string[]): void {
  if (!isEnvironmentName(name)) {
    throw new UsageError(
      `invalid --environment "${name}": use lowercase letters, digits, "-" and "_", and none of the names ${NO_ENVIRONMENTS.join(', ')}`,
    );
  }
  if (known.includes(name)) return;
  const similar = nearest(name, known);
  const listed = known.length === 0 ? '' : ` The project has ${known.join(', ')}.`;
  throw new UnknownEnvironmentError(
    `environment "${name}" not found${similar === undefined ? '.' : `: did you mean "${similar}"?`}${listed} To add an environment, create compose.${name}.yaml or ${variablesFileOf(name)}`,
    similar !== undefined,
  );
}

/** Returns the names in `x-environments`, without validating their settings. */
export function declaredNames(roots: readonly Node[]): string[] {
  return roots.flatMap((root) => entriesOf(childOf(root, KEY)).map(([name]) => name));
}

/** Returns the environment for which `x-environments` names `stack`, if there is one. */
export function environmentOfStack(roots: readonly Node[], stack: string): string | undefined {
  return roots
    .flatMap((root) => entriesOf(childOf(root, KEY)))
    .find(([, entry]) => childOf(entry, 'stack')?.value === stack)?.[0];
}

/** Reads `x-environments`. Later files override earlier ones. Throws ShoalError `invalid-argument`. */
export function declaredEnvironments(
  roots: readonly Node[],
  variables: Variables,
): DeclaredEnvironments {
  const declared = new Map<string, Settings>();
  for (const given of roots.flatMap((root) => childOf(root, KEY) ?? [])) {
    if (!isMapping(given.value))
      throw errorAt(given.place, `${KEY}: expected a mapping with the name of each environment`);
    for (const [name, entry] of entriesOf(interpolated(given, variables, () => '')))
      declared.set(name, { ...declared.get(name), ...settingsOf(`${KEY}.${name}`, entry) });
  }
  return declared;
}

function settingsOf(path: string, entry: Node): Settings {
  if (entry.value !== null && !isMapping(entry.value))
    throw errorAt(entry.place, `${path}: expected a mapping with "stack" or "context"`);
  return Object.fromEntries(
    entriesOf(entry).map(([key, { value, place }]) => {
      if (key !== 'stack' && key !== 'context')
        throw errorAt(place, `${path}: unknown key "${key}": use "stack" or "context"`);
      if (typeof value !== 'string' || value === '')
        throw errorAt(place, `${path}.${key}: expected a name`);
      return [key, value];
    }),
  );
}

export type EnvironmentFacts = Readonly<{
  known: readonly string[];
  declared: DeclaredEnvironments;
  /** The name of the project with the files and the variables of the environment. */
  projectName: string;
  /** Returns the name of the project without an environment. */
  defaultName(): string;
}>;

/** Returns the stack and the context of an environment. Throws if it would share its stack with another one. */
export function environmentOf(name: string, facts: EnvironmentFacts): Environment {
  const { known, declared, projectName } = facts;
  // The environment's own files can already name its stack. Any other name gets the suffix, so that `name` or
  // COMPOSE_PROJECT_NAME cannot select the default stack.
  const hasSuffix =
    ['-', '_'].some((separator) => projectName.endsWith(separator + name)) &&
    projectName !== facts.defaultName();
  const base = hasSuffix ? projectName.slice(0, -name.length - 1) : projectName;
  const { stack = hasSuffix ? projectName : `${base}-${name}`, context } = declared.get(name) ?? {};
  const others = known
    .filter((other) => other !== name)
    .map((other) => ({ other, stack: `${base}-${other}`, ...declared.get(other) }));
  // An environment without a context can be deployed to any cluster.
  const isApart = (other: string | undefined) => other && context && other !== context;
  const twin = others.find((one) => one.stack === stack && !isApart(one.context));
  if (twin !== undefined) {
    throw new Error(
      `the environments ${name} and ${twin.other} have the same stack, ${stack}: give them different stacks or contexts in ${KEY}`,
    );
  }
  const otherStacks = [base, ...others.map((one) => one.stack)].filter((one) => one !== stack);
  const formerStacks = () =>
    [...new Set([base, readableDefaultName(facts) ?? base])].filter(
      (one) => one !== stack && others.every((other) => other.stack !== one),
    );
  return { name, stack, context, otherStacks, formerStacks };
}

/** Returns undefined if `.env` is invalid or unreadable, because an environment does not depend on that file. */
function readableDefaultName(facts: EnvironmentFacts): string | undefined {
  try {
    return facts.defaultName();
  } catch (error) {
    if (error instanceof ShoalError) return undefined;
    throw error;
  }
}

/** Throws a UsageError if a stack that the command line names belongs to another environment of the project. */
export function checkStackOf({ name, stack, otherStacks }: Environment, given: string): void {
  if (!otherStacks.includes(given)) return;
  throw new UsageError(
    `environment ${name} has the stack ${stack}, not ${given}: omit the stack's name. If ${given} is its stack, set ${KEY}.${name}.stack in the Compose file`,
  );
}

/** Throws if a bind, a secret or a config would give an environment the file `.env`, which is at `path`. */
export function rejectDefaultVariables(project: Loaded, path: string, environment: string): void {
  const file = new Entry(project.tree, '');
  const entries = (key: string) =>
    file.at(key).isGiven ? file.at(key).entries.map(([, entry]) => entry) : [];
  const mounts = entries('services').flatMap((service) =>
    service.at('volumes').isGiven ? service.at('volumes').list : [],
  );
  const found = [
    ...mounts.map((mount) => (typeof mount.value === 'string' ? mount : mount.at('source'))),
    ...['secrets', 'configs'].flatMap(entries).map((each) => each.at('file')),
  ].find(({ value }) => typeof value === 'string' && `${value}:`.startsWith(`${path}:`));
  if (found === undefined) return;
  throw errorAt(
    project.placeOf(found.path),
    `${found.path}: .env has the variables of the default stack: use ${variablesFileOf(environment)} in compose.${environment}.yaml`,
  );
}
