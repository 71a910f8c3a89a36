import type { Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { secretNamesOf, withoutVersion } from '../../../../shared/model/secret/versions.ts';

/** Returns a warning for each rotated secret of a rollback, which states the version that the service now uses. */
export function rollbackWarnings(before: Service, { spec }: Service): string[] {
  const { spec: replaced, previousSpec: wanted } = before;
  if (spec === undefined || replaced === undefined || wanted === undefined) return [];
  const wantedNames = secretNamesOf(wanted);
  const replacedNames = secretNamesOf(replaced);
  const wantedIds = wanted.task?.container?.secrets.map(({ secretId }) => secretId);
  const recreated = (spec.task?.container?.secrets ?? [])
    .filter(({ secretId }) => !wantedIds?.includes(secretId))
    .map(({ secretName }) => secretName);
  return [...new Set(secretNamesOf(spec))].flatMap((name) => {
    const original = withoutVersion(name);
    if (!wantedNames.includes(name) || recreated.includes(name)) {
      return `secret ${original} was rotated and its previous content is deleted, so the service uses the current version ${name}.`;
    }
    const newer = replacedNames.find((each) => withoutVersion(each) === original);
    if (newer === undefined || replacedNames.includes(name)) return [];
    return `secret ${original} was rotated, and the rollback returns from ${newer} to the version ${name}, which still exists. To undo that, rotate the secret again.`;
  });
}
