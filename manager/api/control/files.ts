import { ShoalError } from '../../../shared/errors.ts';
import type {
  Config,
  ConfigSpec,
  Secret,
  SecretSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import {
  EVENT_SINK_LABEL,
  ROTATED_LABEL,
  SHIPPED_LABEL,
  SIGN_IN_LABEL,
  STACK_LABEL,
  STACK_VALUES_LABEL,
  VERSION_OF_LABEL,
} from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { checkLabels } from '../../../shared/model/labels.ts';
import { PLUGIN_NAME } from '../../../shared/plugins/plugin-file.ts';
import { ReasonError } from '../../../shared/reasons/error.ts';
import { parseSink } from '../../integrations/events/settings.ts';
import { invalid, outOfSequence } from '../../model/errors.ts';
import { MAX_DATA_BYTES } from '../../model/file-size-limits.ts';
import { find } from '../../model/find.ts';
import { textData } from '../../model/secret-data.ts';
import { checkVersionGates } from '../../model/version-gates.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import { nameConflict } from '../../store/transaction.ts';
import type { ReadView } from '../../store/types.ts';
import { parseProvider } from '../access/provider.ts';
import { isBackupSecret } from './backups/backup-schedule.ts';
import type { ControlDeps } from './deps.ts';
import { type SecretUse, secretUses } from './secret-uses.ts';
import { sourceSecrets } from './services/references.ts';
import { checkFileName } from './validation/names.ts';

/** A "file" is a secret or a config. Both hold named, immutable data. */
export type FileKind = 'secret' | 'config';
type FileSpec = ConfigSpec & Pick<SecretSpec, 'driver'>;

export async function createFile(
  { store, writer, random }: Pick<ControlDeps, 'store' | 'writer' | 'random'>,
  kind: FileKind,
  spec: FileSpec,
  signal?: AbortSignal,
): Promise<string> {
  checkFileSpec(kind, spec);
  rejectStackValues(spec);
  checkSettings(kind, spec.labels, spec.data);
  if (store.byName(kind, spec.name) !== undefined) {
    throw new ShoalError('already-exists', nameConflict(kind, spec.name));
  }
  const id = newId(random);
  const file: Secret | Config = { id, meta: undefined, spec };
  const required = checkVersionGates(store, kind, spec);
  await writer.write([...required, createAction(kind, file)], signal);
  return id;
}

/**
 * Updates the labels. The data is immutable, so that a name always refers to the content that running tasks have
 * mounted.
 */
export async function updateFile(
  { store, writer }: ControlDeps,
  kind: FileKind,
  reference: string,
  version: number,
  given: FileSpec,
  signal?: AbortSignal,
): Promise<string> {
  const stored = find(store, kind, reference);
  if (stored.meta?.version !== version) throw outOfSequence();
  const spec: FileSpec | undefined = stored.spec;
  [spec, given].forEach(rejectStackValues);
  const sameData =
    (given.data.length === 0 || sameValue(given.data, spec?.data)) &&
    (given.driver === undefined || sameValue(given.driver, spec?.driver));
  if (given.name !== spec?.name || given.templating !== spec.templating || !sameData) {
    throw invalid('only updates to Labels are allowed');
  }
  checkLabels('labels', given.labels);
  checkSettings(kind, given.labels, textData(stored));
  const updated = { ...stored, spec: { ...spec, labels: given.labels } };
  const required = checkVersionGates(store, kind, updated.spec, spec);
  await writer.write([...required, updateAction(kind, updated)], signal);
  return stored.id;
}

export async function removeFile(
  { store, writer }: ControlDeps,
  kind: FileKind,
  reference: string,
  signal?: AbortSignal,
): Promise<void> {
  const file = find(store, kind, reference);
  const { id, spec } = file;
  rejectStackValues(spec);
  const users = servicesUsing(store, kind, id, spec?.name ?? '');
  if (users.length > 0) {
    const services = users.length === 1 ? 'service' : 'services';
    throw invalid(
      `${kind} '${spec?.name}' is in use by the following ${services}: ${users.join(', ')}`,
    );
  }
  const stack = kind === 'secret' ? retainingStack(store, id) : undefined;
  if (stack !== undefined) {
    throw invalid(
      `secret '${spec?.name}' is in use by a release of stack ${stack}: it is removed when the release leaves the history`,
    );
  }
  const volumes = kind === 'secret' ? store.byKey('volume', 'secret', id) : [];
  if (volumes.length > 0) {
    const names = volumes.map((volume) => volume.spec?.name).sort();
    throw new ReasonError('invalid-argument', {
      code: 'secret-retained',
      secret: spec?.name ?? '',
      volumes: names.join(', '),
      count: names.length,
    });
  }
  if (
    kind === 'secret' &&
    isBackupSecret(store.cluster()?.spec?.backupSchedule, spec?.name ?? '')
  ) {
    throw new ReasonError('invalid-argument', {
      code: 'secret-retained',
      secret: spec?.name ?? '',
    });
  }
  if (kind === 'secret') checkSettingUses(store, file);
  await writer.write([removeAction(kind, id)], signal);
}

/** Throws if a setting of the cluster needs the secret. */
function checkSettingUses(view: ReadView, { spec, meta }: Secret | Config): void {
  const { name = '', labels = {} } = spec ?? {};
  const stack = labels[STACK_LABEL];
  // `stack rm` removes the configs of a stack after its services and secrets.
  const isRemovedNext = ({ config }: SecretUse) =>
    stack !== undefined && config?.spec?.labels[STACK_LABEL] === stack && !hasServices(view, stack);
  const use = secretUses(view, name).find((one) => !isRemovedNext(one));
  if (use === undefined) return;
  // `secret rotate` stores the new content as a version, removes the secret, and creates it again with that content.
  const isRotated = view
    .byKey('secret', 'label', labelFilterKey(`${VERSION_OF_LABEL}=${name}`))
    .some(
      (next) =>
        next.spec?.labels[VERSION_OF_LABEL] === name &&
        (next.meta?.version ?? 0) > (meta?.version ?? 0) &&
        (stack === undefined || ROTATED_LABEL in next.spec.labels),
    );
  if (isRotated) return;
  throw new ReasonError('invalid-argument', {
    code: 'secret-retained',
    secret: name,
    purpose: use.purpose,
    remedy: use.remedy,
  });
}

function hasServices(view: ReadView, stack: string): boolean {
  return view.countByKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`)) > 0;
}

/** The secret with a stack's values changes only through `UpdateStackValues` and the deletion of the stack's data. */
function rejectStackValues(spec: Pick<FileSpec, 'name' | 'labels'> | undefined): void {
  const stack = spec?.labels[STACK_VALUES_LABEL];
  if (stack === undefined) return;
  throw invalid(
    `'${spec?.name}' has the label of the stored values of stack ${stack}: change them with "shoal env set", or remove them with "shoal env unset --all --stack ${stack}"`,
  );
}

/** Returns the stack whose releases need a secret's shipped files. A stack without services is being removed. */
function retainingStack(view: ReadView, id: string): string | undefined {
  if (view.get('secret', id)?.spec?.labels[SHIPPED_LABEL] === undefined) return undefined;
  return view
    .byKey('releaseSpec', 'secret', id)
    .map(({ stack }) => stack)
    .find((stack) => hasServices(view, stack));
}

function checkFileSpec(kind: FileKind, spec: FileSpec): void {
  checkFileName(spec.name);
  checkLabels('labels', spec.labels);
  const max = MAX_DATA_BYTES[kind];
  if (spec.driver !== undefined) {
    if (!PLUGIN_NAME.test(spec.driver.name))
      throw invalid(
        `secret driver ${JSON.stringify(spec.driver.name)} is not valid: use the name of a plugin's socket, such as vault for /run/docker/plugins/vault.sock`,
      );
    if (spec.data.length > 0) throw invalid('a secret cannot have both data and a driver');
  } else if (spec.data.length === 0 || spec.data.length >= max) {
    throw invalid(`${kind} data must be larger than 0 and less than ${max} bytes`);
  }
  if (!['', 'golang'].includes(spec.templating)) {
    throw invalid(
      `${kind}: template driver ${JSON.stringify(spec.templating)} is unknown: use golang`,
    );
  }
}

/**
 * Validates configs that define an event sink or an identity provider. Otherwise a mistake would only appear in the
 * leader's log or when a user signs in.
 */
function checkSettings(kind: FileKind, labels: FileSpec['labels'], data: Uint8Array): void {
  if (kind !== 'config') return;
  if (labels[EVENT_SINK_LABEL] !== undefined) parseSink(data);
  if (labels[SIGN_IN_LABEL] !== undefined) parseProvider(data);
}

function servicesUsing(view: ReadView, kind: FileKind, id: string, name: string): string[] {
  const names: string[] = [];
  for (const { spec } of view.all('service')) {
    const container = spec?.task?.container;
    const uses =
      kind === 'secret'
        ? container?.secrets.some(({ secretId }) => secretId === id) ||
          (spec !== undefined && sourceSecrets(spec).has(name))
        : container?.configs.some(({ configId }) => configId === id);
    if (uses) names.push(spec?.name ?? '');
  }
  const routed = kind === 'secret' ? view.byKey('service', 'routeSecret', name) : [];
  return [...new Set([...names, ...routed.map(({ spec }) => spec?.name ?? '')])].sort();
}
