// Compares the stored values of a stack with the version that it runs, for `shoal env` and `shoal env apply`.

import type { StringMap } from '../../docker/api/common.ts';
import { ShoalError } from '../../errors.ts';
import { sameValue } from '../../model/equal.ts';
import { deployedMeanings } from '../compose/meaning.ts';
import { Entry } from '../compose/reader.ts';
import type { Project } from '../resolve/client.ts';
import { isLegacy, type StoredValues } from '../values/stored.ts';
import type { Deployed } from './deployed.ts';
import { pendingSpecs } from './edit-steps.ts';
import { readSource } from './read-source.ts';
import { type Source, valuesOfSource } from './source.ts';
import { changedValues, completeSource } from './stored-values.ts';
import { inputsBeyondEdits, valueUsers } from './value-users.ts';

/**
 * `pending` is a change that `shoal env apply` releases, and `needs-deployment` one that needs the project's files, as a
 * build argument does. `overridden` means that the last deployment has used another value.
 */
export type ValueState = 'applied' | 'pending' | 'needs-deployment' | 'overridden' | 'unused';

export type ValueReport = Readonly<{
  /** The services that get a variable or a file, now or once the pending changes are applied. */
  usersOf(name: string): readonly string[];
  /** The state of each stored value, and of each removed one that a service still has. */
  states: ReadonlyMap<string, ValueState>;
}>;

export function reportValues(
  { stack, live }: Pick<Deployed, 'stack' | 'live'>,
  source: Source,
  stored: StoredValues,
): ValueReport {
  const context = { stack, meaningOf: deployedMeanings(live, stack) };
  const next = completeSource(source, source, stored, context, () => 'generated').source;
  const [before, after] = [source, next].map((one) => {
    const project = readSource(one, context).valid?.project;
    return project && { project, users: valueUsers(one, project) };
  });
  const usersOf = (name: string) =>
    [...new Set([before, after].flatMap((one) => one?.users.get(name) ?? []))].sort();
  const changed = changedValues(source, stored);
  const beyond = inputsBeyondEdits(source, stored);
  const stateOf = (name: string): ValueState => {
    const [old, current] = [before, after].map((one) => one && valuesIn(one.project, name));
    if (!changed.has(name)) {
      if (usersOf(name).length === 0) return 'unused';
      const value = stored.Variables[name];
      const isOverridden =
        (old?.project ?? value) !== value ||
        valuesOfSource(source).Overrides.some(({ Name }) => Name === name);
      // A legacy variable reaches no env file.
      const isUnreached =
        isLegacy(stored, name) && Object.values(old?.services ?? {}).some((one) => one !== value);
      return value !== undefined && (isOverridden || isUnreached) ? 'overridden' : 'applied';
    }
    if (beyond.has(name)) return 'needs-deployment';
    if (usersOf(name).length === 0) return 'unused';
    // A source lacks the contents of secrets, so only the other values can be known to be the same.
    const isKnown = old?.project !== undefined || Object.keys(old?.services ?? {}).length > 0;
    return isKnown && isSame(old, current) ? 'applied' : 'pending';
  };
  const names = Object.keys({ ...stored.Variables, ...stored.Files });
  const states = [...new Set([...names, ...changed])]
    .map((name) => [name, stateOf(name)] as const)
    .filter(
      ([name, state]) =>
        names.includes(name) || state === 'pending' || state === 'needs-deployment',
    );
  return { usersOf, states: new Map(states) };
}

/** The value of a variable in the Compose files, and in the env files of each service. */
type Values = Readonly<{ project: string | undefined; services: StringMap }>;

function valuesIn({ variables, envFileUses, tree }: Project, name: string): Values {
  const services = [...envFileUses]
    .filter(([, { names }]) => names.includes(name))
    .map(([key]) => [
      key,
      String(new Entry(tree, '').at('services').at(key).at('environment').at(name).value),
    ]);
  return { project: variables[name], services: Object.fromEntries(services) };
}

function isSame(before: Values | undefined, after: Values | undefined): boolean {
  const project = before?.project ?? after?.project;
  return project === after?.project && sameValue(before?.services, after?.services);
}

/** Returns the source of the version that a stack runs. Throws ShoalError `failed-precondition` if there is no such version. */
export function runningSource(deployed: Deployed): Source {
  const { stack, newest, release, stored, live } = deployed;
  const refusal = (reason: string) =>
    new ShoalError('failed-precondition', `cannot apply the values of stack ${stack}: ${reason}`);
  const deploy = deployed.git
    ? `run "shoal git sync --stack ${stack}"`
    : 'deploy it from its project';
  if (newest === undefined || live.length === 0)
    throw refusal(`it is not running. Its first deployment gets them, so ${deploy}`);
  if (newest.State === 'deploying')
    throw refusal(
      `release ${newest.Number} is in progress. Wait for its end, and run "shoal env apply --stack ${stack}"`,
    );
  if (stored === undefined)
    throw refusal(
      release?.SourceWithheld
        ? 'you are not allowed to read its Compose files, which requires the permission to change all of its services and to use all of its secrets'
        : `the cluster does not have the Compose files of its running version, so ${deploy}`,
    );
  const behind = pendingSpecs(deployed).filter(({ Name }) =>
    live.some((spec) => spec.Name === Name),
  );
  if (behind.length > 0)
    throw refusal(
      `release ${release?.Number} has left ${behind.map(({ Name }) => Name).join(', ')} at an earlier version than the other services. Run "shoal stack rollback ${stack}" first, or ${deploy}`,
    );
  return stored;
}
