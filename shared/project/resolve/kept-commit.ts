// A project can give the hash of its commit to its tasks. That hash changes with every commit, so it must not restart them.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { Stack } from '../compose/stack.ts';
import { startsTasks, stepsBetween } from '../steps/steps.ts';

export const COMMIT_VARIABLE = 'SHOAL_COMMIT';

const HASH = /(?<![0-9a-f])(?:[0-9a-f]{64}|[0-9a-f]{40})(?![0-9a-f])/g;

/** Returns the commit's hash if one of a project's files names its variable. An equal value of another variable is no such use. */
export function usedCommit(
  texts: readonly string[],
  variables: Readonly<Record<string, string | undefined>>,
): string | undefined {
  const value = variables[COMMIT_VARIABLE] ?? '';
  const isHash = value.match(HASH)?.[0] === value;
  return isHash && texts.some((text) => text.includes(COMMIT_VARIABLE)) ? value : undefined;
}

/**
 * Lets each service whose tasks would otherwise keep running keep the earlier hash in its variables and labels. Elsewhere, as in
 * the tag of an image, the hash selects what runs.
 */
export function withKeptCommit(
  after: Stack,
  before: Stack | undefined,
  commit: string | undefined,
): Stack {
  if (before === undefined || commit === undefined) return after;
  const services = after.services.map((spec) => {
    const was = before.services.find(({ Name }) => Name === spec.Name);
    if (was === undefined || !JSON.stringify(spec).includes(commit)) return spec;
    const keepsTasks = (next: ServiceSpecJson) =>
      !stepsBetween({ ...before, services: [was] }, { ...after, services: [next] }, new Set()).some(
        startsTasks,
      );
    const hashesIn = (one: ServiceSpecJson) => new Set(JSON.stringify(one).match(HASH));
    const current = hashesIn(spec);
    const earlier = [...hashesIn(was)].filter((hash) => !current.has(hash));
    return earlier.map((hash) => withHash(spec, commit, hash)).find(keepsTasks) ?? spec;
  });
  return { ...after, services };
}

function withHash(spec: ServiceSpecJson, from: string, to: string): ServiceSpecJson {
  const replaced = (value: unknown) => JSON.parse(JSON.stringify(value).replaceAll(from, to));
  return JSON.parse(JSON.stringify(spec), (key, value) =>
    key === 'Env' || key === 'Labels' ? replaced(value) : value,
  );
}
