// Stores and reads the Compose files of releases. The managers never interpret these files.
import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import {
  type Release,
  ReleaseSource,
  Secret,
  SecretSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StackSource } from '../../../shared/gen/shoal/v1/releases.ts';
import { newId } from '../../../shared/ids.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { STACK_LABEL, STACK_VARIABLES_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { MAX_SOURCE_BYTES, sourceBytes } from '../../../shared/project/steps/release-limits.ts';
import { createFile } from '../../api/control/files.ts';
import { subjectOf } from '../../api/control/permissions/method-permissions.ts';
import { invalid } from '../../model/errors.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { type Actor, authorize, canChange, type Draft } from './changes.ts';
import { objectsOf, specsOf } from './history.ts';
import type { Recorder } from './record.ts';

type Values = Pick<StackSource, 'variables' | 'envFiles' | 'values'>;

const NO_VALUES: Values = { variables: {}, envFiles: {}, values: undefined };
const NAME_SUFFIX_LENGTH = 8;

/** Throws ShoalError `invalid-argument` if a source is incomplete or too large. */
export function checkSource(source: StackSource): void {
  const { files = ReleaseSource.create(), variables, envFiles, values } = source;
  if (files.roots.length === 0 || !files.roots.every((name) => Object.hasOwn(files.files, name)))
    throw invalid('the source needs at least one root, and a file for each root');
  if (sourceBytes([...Object.values(files), variables, envFiles, values]) > MAX_SOURCE_BYTES)
    throw invalid(`the Compose files and variables exceed ${MAX_SOURCE_BYTES >> 10} KiB`);
}

/**
 * Returns the id of the record with a source. Creates the secret for its values in the draft, unless the stack has one
 * with the same values. Throws a ShoalError if that secret is refused.
 */
export async function storeSource(
  draft: Draft,
  actor: Actor,
  recorder: Recorder,
  stack: string,
  { files = ReleaseSource.create(), variables, envFiles, values }: StackSource,
): Promise<string> {
  const secretId = await secretFor(draft, actor, stack, { variables, envFiles, values });
  return recorder.sourceIdOf({ ...files, secretId });
}

async function secretFor(draft: Draft, actor: Actor, stack: string, values: Values) {
  if (sameValue(values, NO_VALUES)) return '';
  const { store, random } = draft;
  const known = store
    .byKey('releaseSpec', 'stack', stack)
    .flatMap(({ source }) => source?.secretId || [])
    .find((id) => sameValue(valuesIn(store, id), values));
  if (known !== undefined) return known;
  // The name is random, because a hash would allow guessing a short password.
  const spec = SecretSpec.fromPartial({
    name: `${stack}_variables.${newId(random).slice(0, NAME_SUFFIX_LENGTH)}`,
    labels: { [STACK_LABEL]: stack, [STACK_VARIABLES_LABEL]: 'true' },
    data: Buffer.from(JSON.stringify(values)),
  });
  authorize(draft, actor, undefined, toStoreObject('secret', Secret.fromPartial({ spec })));
  return createFile(draft, 'secret', spec);
}

/** Returns undefined if the secret has been removed. */
function valuesIn(view: ReadView, secretId: string): Values | undefined {
  if (secretId === '') return NO_VALUES;
  const data = view.get('secret', secretId)?.spec?.data;
  return data && (parseJson(Buffer.from(data).toString()) as Values);
}

/**
 * Reports whether a caller can read the source of a release. The source can contain the values of the stack's secrets, so
 * the caller must be allowed to mount all of them.
 */
export function canReadSource(view: ReadView, caller: Caller, release: Release): boolean {
  const secretId = view.get('releaseSpec', release.sourceId)?.source?.secretId ?? '';
  const secrets = [...objectsOf(view, 'secret', release.stack), view.get('secret', secretId) ?? []];
  const specs = [...specsOf(view, release).values()];
  return (
    specs.length > 0 &&
    specs.every((spec) => canChange(caller, spec)) &&
    secrets.flat().every((one) => can(caller, 'use', subjectOf(view, toStoreObject('secret', one))))
  );
}

/** Returns the source of a release, or undefined if it has none or if its secret has been removed. */
export function sourceOf(view: ReadView, release: Release): StackSource | undefined {
  const files = view.get('releaseSpec', release.sourceId)?.source;
  const values = files && valuesIn(view, files.secretId);
  return values && { files, ...values };
}
