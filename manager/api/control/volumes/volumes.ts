import { existingIdOf } from '../../../../shared/csi/existing-volume.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { type Service, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  SnapshotSource,
  VolumeInfo,
  VolumeSecret,
  VolumeSnapshot,
  VolumeSpec,
} from '../../../../shared/gen/shoal/v1/storage.ts';
import { newStorageId } from '../../../../shared/ids.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import {
  REPLICATED_DRIVER,
  sourceOfGroup,
} from '../../../../shared/model/volume/cluster-mounts.ts';
import { invalid, notFound, outOfSequence, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { secretData } from '../../../model/secret-data.ts';
import { checkVersionGates } from '../../../model/version-gates.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import { storageConflict } from '../../../model/volumes/same-storage.ts';
import { checkManagers, newReplication } from '../../../scheduling/volumes/replicated/admission.ts';
import { createAction, removeAction, updateAction } from '../../../store/tables.ts';
import { nameConflict } from '../../../store/transaction.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { checkVolumeSpec, completeVolumeSpec } from '../validation/volume-spec.ts';
import { servicesWithLocalVolume } from './volume-mounts.ts';

/** Stores a new cluster volume. The leader then provisions it. The caller must hold the exclusive lock. */
export async function createVolume(
  { store, writer, random }: ControlDeps,
  given: VolumeSpec,
  signal?: AbortSignal,
): Promise<string> {
  const complete = completeVolumeSpec(given);
  checkVolumeSpec(complete);
  const required = checkVersionGates(store, 'volume', complete);
  checkNameIsFree(store, complete);
  if (isAutoReplicated(complete.labels)) checkManagers(store);
  const spec = {
    ...complete,
    secrets: complete.secrets.map((secret) => resolveSecret(store, secret)),
    source: complete.source && resolveSource(store, complete.source, complete),
  };
  const replication =
    spec.driver === REPLICATED_DRIVER ? newReplication(store, spec, random) : undefined;
  const info = existingInfo(spec);
  const volume = Volume.fromPartial({ id: newStorageId(random), spec, info, replication });
  const conflict = storageConflict(store, volume);
  if (conflict !== undefined) throw precondition(`cannot create volume ${spec.name}: ${conflict}`);
  await writer.write([...required, createAction('volume', volume)], signal);
  return volume.id;
}

/** Updates the labels, the availability and the secrets. */
export async function updateVolume(
  deps: ControlDeps,
  reference: string,
  version: number,
  given: VolumeSpec,
  signal?: AbortSignal,
): Promise<string> {
  const stored = find(deps.store, 'volume', reference);
  if (stored.meta?.version !== version) throw outOfSequence();
  const { labels, availability } = given;
  if (!sameValue(given, { ...stored.spec, labels, availability, secrets: given.secrets })) {
    throw invalid('only the labels, the availability and the secrets of a volume can be updated');
  }
  checkVolumeSpec(given, stored.spec);
  const secrets = given.secrets.map((secret) => resolveSecret(deps.store, secret));
  await writeVolume(deps, { ...stored, spec: { ...given, secrets } }, signal);
  return stored.id;
}

/**
 * Marks a volume for deletion by the leader. If `dropsRecord` applies, removes the volume and its claims from the store
 * instead, and leaves the data where it is. The caller must hold the exclusive lock.
 */
export async function removeVolume(
  deps: ControlDeps,
  reference: string,
  force: boolean,
  signal?: AbortSignal,
): Promise<void> {
  const { store, writer } = deps;
  const volume = find(store, 'volume', reference);
  if (dropsRecord(volume, force)) {
    const claims = store.byKey('claim', 'volume', volume.id);
    const actions = [
      ...claims.map(({ id }) => removeAction('claim', id)),
      removeAction('volume', volume.id, volume.meta?.version),
    ];
    await writer.write(actions, signal);
  } else if (!volume.pendingDelete) {
    checkUnused(store, volume);
    await writeVolume(deps, { ...volume, pendingDelete: true }, signal);
  }
}

/**
 * Reports whether a removal forgets the volume without deleting its data. For a replicated volume this requires an
 * earlier removal that has not finished, because nothing else would ever delete the copies.
 */
export function dropsRecord({ spec, pendingDelete }: Volume, force: boolean): boolean {
  return force && (spec?.driver !== REPLICATED_DRIVER || pendingDelete);
}

export async function writeVolume(
  { writer }: ControlDeps,
  volume: Volume,
  signal?: AbortSignal,
): Promise<void> {
  await writer.write([updateAction('volume', volume)], signal);
}

/** Returns a volume's snapshot by id or name. */
export function findSnapshot({ snapshots, spec }: Volume, reference: string): VolumeSnapshot {
  const found = snapshots.find(({ id, name }) => id === reference || name === reference);
  if (found === undefined) throw notFound('snapshot', `${reference} of volume ${spec?.name}`);
  return found;
}

/** A volume that is attached by its id needs no CreateVolume call, so its spec provides the result of that call. */
function existingInfo(spec: VolumeSpec): VolumeInfo | undefined {
  const volumeId = existingIdOf(spec);
  if (volumeId === undefined) return undefined;
  const { driverOptions: context, requisite: accessible, requiredBytes: bytes } = spec;
  return { volumeId, context, accessible, capacityBytes: bytes, requestedBytes: bytes };
}

function checkNameIsFree(view: ReadView, { name, driver, labels }: VolumeSpec): void {
  const existing = view.byName('volume', name);
  if (existing?.pendingDelete) {
    throw precondition(`volume ${name} is still being removed: try again when it is gone`);
  }
  if (existing !== undefined) throw new ShoalError('already-exists', nameConflict('volume', name));
  const local = servicesWithLocalVolume(view, name);
  if (local.length > 0) {
    throw precondition(
      `cannot create the cluster volume ${name}: these services mount a local volume with that name: ${local.join(', ')}. Use another name, and copy the data`,
    );
  }
  const recorded = view.byKey('location', 'volume', name).find(({ nodeId }) => nodeId !== '');
  if (recorded !== undefined && isAutoReplicated(labels)) {
    throw precondition(
      `cannot create the replicated volume ${name}: ${recorded.nodeName} has its data in a local volume, and converting that requires the hosts permission`,
    );
  }
  const expectsReplicated = ({ spec }: Service) =>
    spec?.task?.container?.mounts.some(({ type, source }) => type === 'volume' && source === name);
  const waiting = view.byKey('service', 'volume', name).find(expectsReplicated);
  if (waiting !== undefined && driver !== REPLICATED_DRIVER) {
    throw precondition(`service ${waiting.spec?.name} mounts ${name} as a replicated volume`);
  }
}

function resolveSecret(view: ReadView, { key, secret }: VolumeSecret): VolumeSecret {
  const found = view.get('secret', secret) ?? view.byName('secret', secret);
  if (found === undefined || secretData(view, found.spec?.name ?? '') === undefined) {
    throw invalid(`secret not found: ${secret}`);
  }
  return { key, secret: found.id };
}

function resolveSource(view: ReadView, source: SnapshotSource, spec: VolumeSpec): SnapshotSource {
  const origin = find(view, 'volume', source.volume);
  const { id, name, ready, pendingDelete, sizeBytes, driverSnapshotId } = findSnapshot(
    origin,
    source.snapshot,
  );
  if (!ready || pendingDelete) {
    throw precondition(`snapshot ${name} is ${pendingDelete ? 'being removed' : 'not ready yet'}`);
  }
  if (origin.spec?.driver !== spec.driver || origin.spec.access?.block !== spec.access?.block) {
    throw invalid(`the volume must have the same driver and type as volume ${origin.spec?.name}`);
  }
  if ([spec.requiredBytes, spec.limitBytes].some((bytes) => bytes > 0 && bytes < sizeBytes)) {
    throw invalid(`the volume cannot be smaller than snapshot ${name} (${sizeBytes} bytes)`);
  }
  return { volume: origin.id, snapshot: id, driverSnapshotId };
}

function checkUnused(view: ReadView, { id, spec, snapshots }: Volume): void {
  const { name = '', group = '' } = spec ?? {};
  // A service that mounts a group needs none of its volumes in particular, as long as one remains.
  const isLastOfGroup = view
    .byKey('volume', 'group', group)
    .every((other) => other.id === id || other.pendingDelete);
  const sources = group !== '' && isLastOfGroup ? [name, sourceOfGroup(group)] : [name];
  const services = sources.flatMap((source) => view.byKey('service', 'volume', source));
  if (services.length > 0) {
    const names = [...new Set(services.map((service) => service.spec?.name))].sort();
    throw precondition(`volume ${name} is in use by these services: ${names.join(', ')}`);
  }
  const [claim] = view.byKey('claim', 'volume', id);
  if (claim !== undefined) {
    throw precondition(
      `volume ${name} is in use on node ${hostnameOf(view, claim.nodeId)}: try again when the node has released it`,
    );
  }
  const kept = snapshots.filter(({ pendingDelete }) => !pendingDelete).map((each) => each.name);
  if (snapshots.length > 0) {
    throw precondition(
      kept.length > 0
        ? `volume ${name} has snapshots: remove ${kept.join(', ')} with "shoal volume snapshot rm" first`
        : `the snapshots of volume ${name} are still being removed: try again when they are gone`,
    );
  }
}
