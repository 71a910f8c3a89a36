// `secret rotate` lists the versions that it has replaced in a label of the new version, and later versions inherit the list.

import type { StringMap } from '../../docker/api/common.ts';
import { ROTATED_LABEL, VERSION_LABEL, VERSION_OF_LABEL } from '../../labels/names.ts';

type Secret = Readonly<{ name: string; labels: StringMap }>;

/** Maximum number of versions in the label. The oldest are dropped. */
const MAX_VERSIONS = 50;

export const rotatedVersions = (labels: StringMap): string[] =>
  labels[ROTATED_LABEL]?.split(',') ?? [];

/** Returns the names, with and without a version suffix, that the replaced contents of secrets have or would get. */
export function rotatedSecrets(secrets: readonly Secret[]): Set<string> {
  const originalOf = ({ name, labels }: Secret) => labels[VERSION_OF_LABEL] ?? name;
  const names = new Set(
    secrets.flatMap((one) => rotatedVersions(one.labels).map((old) => `${originalOf(one)}.${old}`)),
  );
  for (const one of secrets)
    if (names.has(`${originalOf(one)}.${one.labels[VERSION_LABEL]}`)) names.add(one.name);
  return names;
}

/**
 * Returns the label for a version of a secret, or no label if nothing was rotated. `family` has the labels of the existing
 * versions, and `replaced` has the versions that a rotation replaces now.
 */
export function rotationLabels(
  version: string,
  family: readonly StringMap[],
  replaced: readonly string[] = [],
): StringMap {
  const all = [...new Set([...family.flatMap(rotatedVersions), ...replaced])];
  const others = all.filter((one) => one !== version).slice(-MAX_VERSIONS);
  return others.length === 0 ? {} : { [ROTATED_LABEL]: others.join() };
}
