import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { sameValue } from '../../model/equal.ts';
import { type MeaningOf, writableMeanings } from './meaning.ts';
import { isTree } from './reader.ts';
import { withoutDefaults } from './without-defaults.ts';
import { writeStack } from './write-stack.ts';

/** The values of these keys often contain passwords, and a deployment's output often goes to a CI log. */
const CONFIDENTIAL =
  /^(environment|command|entrypoint|healthcheck|labels(?!\.shoal\.)|logging|pre_start)\b/;

/**
 * Describes how the spec of a service changes from an older meaning to the newest one, with one line for each
 * Compose key. The result is empty only if the specs are equal.
 */
export function meaningDifference(
  older: ServiceSpecJson,
  newest: ServiceSpecJson,
  stack: string,
): string[] {
  if (sameValue(withoutDefaults(older), withoutDefaults(newest))) return [];
  const meaningOf = writableMeanings([older, newest], stack);
  const [before, after] = [keysOf(older, stack, meaningOf), keysOf(newest, stack, meaningOf)];
  const lines = [...new Set([...before.keys(), ...after.keys()])].flatMap((key) => {
    const [was, is] = [before.get(key), after.get(key)];
    if (sameValue(was, is)) return [];
    if (CONFIDENTIAL.test(key)) return `${key} ${hiddenChange(was, is)}`;
    return `${key}: ${shown(was)} becomes ${shown(is)}`;
  });
  return lines.length > 0
    ? lines
    : ['the names or options of its volumes, networks or files change'];
}

function hiddenChange(was: unknown, is: unknown): string {
  if (is === undefined || is === null) return 'is no longer set';
  if (is === '') return 'becomes empty';
  return was === undefined ? 'is added' : 'gets another value';
}

const shown = (value: unknown) => (value === undefined ? '(not set)' : JSON.stringify(value));

/** Returns the settings of a service by their path in a Compose file, such as `deploy.restart_policy.condition`. */
function keysOf(
  spec: ServiceSpecJson,
  stack: string,
  meaningOf: MeaningOf,
): ReadonlyMap<string, unknown> {
  const flat = (value: unknown, path: readonly string[]): (readonly [string, unknown])[] =>
    isTree(value)
      ? Object.entries(value).flatMap(([key, each]) => flat(each, [...path, key]))
      : [[path.join('.'), value]];
  const { services } = writeStack([spec], stack, (id) => id, [], meaningOf);
  return new Map(flat(isTree(services) ? Object.values(services)[0] : {}, []));
}
