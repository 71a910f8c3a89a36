// Removes what leaves the history of a stack, and expired stacks.
import { isShoalError } from '../../../shared/errors.ts';
import type { Release, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import {
  EVENT_SINK_LABEL,
  SHIPPED_LABEL,
  SIGN_IN_LABEL,
  STACK_LABEL,
  STACK_VARIABLES_LABEL,
  VERSION_LABEL,
} from '../../../shared/labels/names.ts';
import { removeFile } from '../../api/control/files.ts';
import { removeNetwork } from '../../api/control/networks/networks.ts';
import { removeService } from '../../api/control/services/services.ts';
import { kindOf, stateOf } from '../../model/services/releases.ts';
import { removeAction, toStoreObject, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { authorize, callerOfAuthor, type Draft } from './changes.ts';
import { historyOf, objectsOf, storedReleases } from './history.ts';
import { copyRecordId } from './record.ts';

const RETAINED_RELEASES = 10;

/** Returns the writes that remove all releases of a stack, and their records. */
export function historyRemoval(view: ReadView, stack: string): StoreAction[] {
  return (['release', 'releaseSpec'] as const).flatMap((table) =>
    view.byKey(table, 'stack', stack).map(({ id, meta }) => removeAction(table, id, meta?.version)),
  );
}

/**
 * Removes the releases that are not retained, and the records, configs,
 * variables and shipped files that only they used. The history of a removed stack is dropped, but its files are left to the
 * client that removes the stack.
 */
export async function collect(
  draft: Draft,
  stack: string,
  keep = RETAINED_RELEASES,
): Promise<void> {
  const { store, writer } = draft;
  const history = historyOf(store, stack);
  const [newest] = history;
  if (newest === undefined) {
    await writer.write(historyRemoval(store, stack));
    return;
  }
  const retained = retainedReleases(store, history, keep);
  const dropped = history.filter((release) => !retained.has(release));
  const used = recordsOf(
    store,
    history.filter((release) => !dropped.includes(release)),
  );
  const unused = store.byKey('releaseSpec', 'stack', stack).filter(({ id }) => !used.has(id));
  if (dropped.length + unused.length === 0) return;
  await writer.write([
    // Every new release also writes its predecessor, so this transaction fails if one has started to use a record.
    updateAction('release', newest),
    ...dropped.map(({ id }) => removeAction('release', id)),
    ...unused.map(({ id }) => removeAction('releaseSpec', id)),
  ]);
  const needed = new Set([...used].map((id) => store.get('releaseSpec', id)?.source?.secretId));
  for (const { id, spec } of objectsOf(store, 'secret', stack)) {
    if (spec?.labels[STACK_VARIABLES_LABEL] !== undefined && !needed.has(id))
      await unlessRefused(() => removeFile(draft, 'secret', id));
  }
  const specs = unused.map(({ service }) => service);
  for (const id of new Set(specs.flatMap(configIds))) {
    const labels = store.get('config', id)?.spec?.labels ?? {};
    const isSetting = EVENT_SINK_LABEL in labels || SIGN_IN_LABEL in labels;
    const isOwn = labels[STACK_LABEL] === stack && VERSION_LABEL in labels && !isSetting;
    const isUsed = used.has(copyRecordId(stack, id)) || store.countByKey('service', 'config', id);
    if (isOwn && !isUsed) await unlessRefused(() => removeFile(draft, 'config', id));
  }
  const previous = objectsOf(store, 'service', stack).flatMap((one) =>
    [one.previousSpec, one.workingVersion?.spec].flatMap(secretIds),
  );
  for (const id of new Set(specs.flatMap(secretIds))) {
    const labels = store.get('secret', id)?.spec?.labels ?? {};
    const isOwn = labels[STACK_LABEL] === stack && SHIPPED_LABEL in labels;
    if (isOwn && !previous.includes(id)) await unlessRefused(() => removeFile(draft, 'secret', id));
  }
}

/** Returns the newest `keep` releases and as many successful ones, so that failures displace no rollback target. */
function retainedReleases(view: ReadView, history: readonly Release[], keep: number): Set<Release> {
  const successful = history.filter((one) => stateOf(one) === 'deployed');
  const targets = successful.filter((one) => kindOf(one) !== 'undo').slice(0, keep);
  // A rollback removes the services that the releases after its target have created.
  const creators = history.filter(
    ({ number, services }) =>
      number > (targets.at(-1)?.number ?? Number.POSITIVE_INFINITY) &&
      services.some((one) => one.action === 'create' && view.get('service', one.serviceId)),
  );
  return new Set([...history.slice(0, keep), ...successful.slice(0, 1), ...targets, ...creators]);
}

/** Returns the ids of the records that the releases use. */
function recordsOf(view: ReadView, releases: readonly Release[]): Set<string> {
  const used = new Set<string>();
  for (const { stack, services, sourceId } of releases) {
    used.add(sourceId);
    for (const id of services.flatMap((one) => [one.specId, one.baseSpecId, one.undoSpecId])) {
      used.add(id);
      const spec = view.get('releaseSpec', id)?.service;
      for (const objectId of [...configIds(spec), ...networkIds(spec)])
        used.add(copyRecordId(stack, objectId));
    }
  }
  return used;
}

const configIds = (spec: ServiceSpec | undefined) =>
  spec?.task?.container?.configs.map(({ configId }) => configId) ?? [];
const networkIds = (spec: ServiceSpec | undefined) =>
  spec?.task?.networks.map(({ target }) => target) ?? [];
const secretIds = (spec: ServiceSpec | undefined) =>
  spec?.task?.container?.secrets.map(({ secretId }) => secretId) ?? [];

/**
 * Removes an expired stack as `stack rm` would for the author of its newest release. Volumes are kept, and so is every
 * object that is still in use. Returns the reasons for which objects were kept.
 */
export async function removeExpired(draft: Draft, { stack, author }: Release): Promise<string[]> {
  const { store, writer } = draft;
  const actor = { caller: callerOfAuthor(author) };
  if (storedReleases(store, stack).length > 0) await writer.write(historyRemoval(store, stack));
  const removals = {
    service: (id: string) => removeService(draft, id),
    secret: (id: string) => removeFile(draft, 'secret', id),
    config: (id: string) => removeFile(draft, 'config', id),
    network: (id: string) => removeNetwork(draft, id),
  };
  const reasons: string[] = [];
  for (const table of ['service', 'secret', 'config', 'network'] as const) {
    for (const object of objectsOf(store, table, stack)) {
      const reason = await unlessRefused(() => {
        authorize(draft, actor, toStoreObject(table, object), undefined);
        return removals[table](object.id);
      });
      if (reason !== undefined) reasons.push(reason);
    }
  }
  return reasons;
}

/** Runs a removal on a draft. Returns the reason if the removal is refused, as it is for an object in use. */
async function unlessRefused(remove: () => Promise<void>): Promise<string | undefined> {
  try {
    await remove();
    return undefined;
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return error.message;
  }
}
