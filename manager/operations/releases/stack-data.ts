// Lists the data of a stack, and records its deletion. `../local-volumes/deletion.ts` deletes the copies on the nodes.

import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type {
  DataIdentity,
  PendingDeletion,
  Volume,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { CopyState } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  StackData,
  StackVolume,
  UnfinishedDeletion,
} from '../../../shared/gen/shoal/v1/releases.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import { awaitsNode, isCurrentCopy } from '../../../shared/model/volume/copy-records.ts';
import { setAsideName } from '../../../shared/model/volume/volume-name.ts';
import { shortHash } from '../../../shared/text/short-hash.ts';
import { writableHostPaths } from '../../../shared/volumes/backup-coverage.ts';
import { collectReports, type NodeReport } from '../../../shared/volumes/node-report.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { deletionActions, unfinishedDeletions } from '../../model/volumes/locations/deletions.ts';
import {
  identityOf,
  identityRecord,
  transferredData,
} from '../../model/volumes/locations/identity.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { volumesOfTask } from '../../safety/written-data.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { subjectOfSpec } from './changes.ts';
import { objectsOf } from './history.ts';
import type { SourceDeps } from './sources.ts';
import { externalVolumes, type FoundVolume } from './stack-volumes.ts';
import type { ValuesFate } from './values.ts';

/** Asks all nodes for their volumes. Call this function before taking the control API's lock. */
export function surveyNodes(
  { store, clock, getFromNode }: SourceDeps,
  detail: 'names' | 'sizes',
  signal = new AbortController().signal,
): Promise<NodeReport[]> {
  const get = getFromNode ?? (() => Promise.reject(new Error('the node cannot be asked')));
  // A node that has never connected has no volumes of the cluster's services.
  const nodes = [...store.all('node')].filter(({ description }) => description !== undefined);
  return collectReports({ get, clock }, nodes, detail, signal);
}

export function stackDataOf(
  view: ReadView,
  caller: Caller,
  stack: string,
  volumes: readonly FoundVolume[],
  reports: readonly NodeReport[],
  values?: ValuesFate,
): StackData {
  const services = objectsOf(view, 'service', stack).filter(({ spec }) =>
    can(caller, 'read', subjectOfSpec(spec)),
  );
  const own = volumes.filter(({ keptBecause }) => keptBecause === undefined);
  const identity = [
    ...services.map(({ id }) => id),
    ...own.map(({ name, cluster }) => cluster?.id ?? name),
    ...(values?.keptBecause === undefined ? (values?.names ?? []) : []),
  ];
  return {
    services: services.map(({ spec }) => spec?.name ?? ''),
    volumes: volumes.map((one) => listed(view, one, reports)),
    hostPaths: [...new Set(writableHostPaths(services).map(({ NameInFile }) => NameInFile))],
    silentNodes: reports.flatMap(({ report, hostname }) => (report ? [] : hostname)).sort(),
    pending: pendingOf(view, caller, stack),
    fingerprint: shortHash(identity.join()),
    valueNames: [...(values?.names ?? [])],
    valuesKeptBecause: values?.keptBecause ?? '',
  };
}

/**
 * Returns the actions that delete the stack's own volumes among `volumes`. They free each name at once, because the remaining
 * copies are identified by their ids and creation times. Compute them while the stack's services still exist.
 */
export function dataDeletion(
  view: ReadView,
  stack: string,
  volumes: readonly FoundVolume[],
  reports: readonly NodeReport[],
  nowMs: number,
): StoreAction[] {
  const own = volumes.filter(({ keptBecause }) => keptBecause === undefined);
  const names = new Set(own.map(({ name }) => name));
  const silent = reports.flatMap(({ report, nodeId }) => (report ? [] : nodeId));
  const external = disowned(view, stack);
  const earlier = transferredData(view).filter(
    ({ name, retired }) =>
      !names.has(name) &&
      !external.some((one) => one.name === name) &&
      retired.some(({ source }) => names.has(source)),
  );
  const identities = [...external, ...earlier].map((one) =>
    identityRecord(view, {
      ...one,
      retired: one.retired.filter(({ source }) => !names.has(source)),
    }),
  );
  return [
    ...locationActions(identities),
    ...own.flatMap((volume) => {
      const { name, cluster } = volume;
      const identity = identityOf(view, name);
      const records = [
        ...view.byKey('location', 'name', name),
        ...(identity ? [identityRecord(view, identity)] : []),
      ];
      return [
        ...deletionActions(view, name, nowMs, pendingNodes(view, stack, volume, silent, nowMs)),
        ...records.map(({ id }) => removeAction('location', id)),
        ...(cluster ? clusterDeletion(view, cluster, nowMs) : []),
      ];
    }),
  ];
}

/**
 * Returns the identities that mark the external volumes of a stack as unowned. A volume that the stack has created keeps the
 * stack's label, and once the services are removed, nothing else shows that the file declared it as external.
 */
export function disowned(view: ReadView, stack: string): DataIdentity[] {
  return externalVolumes(view, stack).flatMap((name) => {
    const isCreator =
      name.startsWith(`${stack}_`) ||
      view.byName('volume', name)?.spec?.labels[STACK_LABEL] === stack;
    const identity =
      identityOf(view, name) ??
      (isCreator ? { name, stack, retired: [], writerIds: [], oldHolders: [] } : undefined);
    return identity?.stack === stack ? { ...identity, stack: '' } : [];
  });
}

function pendingNodes(
  view: ReadView,
  stack: string,
  { name, copies }: FoundVolume,
  silent: readonly string[],
  nowMs: number,
): PendingDeletion[] {
  const recorded = view
    .byKey('location', 'name', name)
    .filter((one) => isCurrentCopy(one) || awaitsNode(one))
    .flatMap(({ nodeId, copyId, move }) => [
      { nodeId, copyId },
      ...(move ? [{ nodeId: move.toNodeId, copyId: move.id }] : []),
    ]);
  // A task can have created its copy since its node responded.
  const tasks = objectsOf(view, 'service', stack)
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .filter((task) => volumesOfTask(task).includes(name));
  const nodeIds = [...silent, ...[...copies, ...recorded, ...tasks].map(({ nodeId }) => nodeId)];
  return [...new Set(nodeIds)]
    .filter((nodeId) => view.get('node', nodeId) !== undefined)
    .map((nodeId) => ({
      nodeId,
      stack,
      requestedAtMs: nowMs,
      copyIds: recorded.flatMap((one) => (one.nodeId === nodeId && one.copyId) || []),
      creationTimesMs: copies.flatMap((one) =>
        one.nodeId === nodeId ? (one.instance?.createdAtMs ?? []) : [],
      ),
      problem: '',
    }));
}

/** A replicated volume gives up its name, because its removal waits for a node that is down. */
function clusterDeletion(view: ReadView, volume: Volume, nowMs: number): StoreAction[] {
  let { spec } = volume;
  if (spec?.driver === REPLICATED_DRIVER) {
    const { name } = spec;
    let attempt = 1;
    while (view.byName('volume', setAsideName(name, nowMs, attempt, 'seconds'))) attempt++;
    spec = { ...spec, name: setAsideName(name, nowMs, attempt, 'seconds') };
  }
  return [updateAction('volume', { ...volume, spec, pendingDelete: true })];
}

function listed(
  view: ReadView,
  { name, copies, cluster, keptBecause = '' }: FoundVolume,
  reports: readonly NodeReport[],
): StackVolume {
  const nodeIds = cluster ? (cluster.replication?.copies ?? ['']) : [];
  const usedBytes = cluster?.replication?.usage?.usedBytes;
  const recorded = view
    .byKey('location', 'name', name)
    .filter(({ state }) => state !== CopyState.ABANDONED)
    .map(({ nodeId }) => nodeId);
  const unlisted = reports
    .filter(({ report, nodeId }) => report === undefined && recorded.includes(nodeId))
    .map(({ nodeId }) => ({ name, nodeId, usedBytes: undefined }));
  const all = [...nodeIds.map((nodeId) => ({ name, nodeId, usedBytes })), ...copies, ...unlisted];
  return {
    name,
    keptBecause,
    copies: all
      .map((one) => ({
        name: one.name,
        nodeName: one.nodeId && hostnameOf(view, one.nodeId),
        usedBytes: one.usedBytes,
      }))
      .sort((a, b) => (`${a.name} ${a.nodeName}` < `${b.name} ${b.nodeName}` ? -1 : 1)),
  };
}

function pendingOf(view: ReadView, caller: Caller, stack: string): UnfinishedDeletion[] {
  const entry = (volume: string, nodeId: string, problem = '') => ({
    volume,
    nodeName: nodeId && hostnameOf(view, nodeId),
    isNodeDown: nodeId !== '' && isDown(view.get('node', nodeId)),
    problem,
  });
  const local = unfinishedDeletions(view)
    .filter(({ volume: name }) => can(caller, 'read', { kind: 'volume', name, labels: {} }))
    .flatMap(({ volume, pending }) =>
      pending
        .filter((one) => one.stack === stack)
        .map((one) => entry(volume, one.nodeId, one.problem)),
    );
  const ofCluster = [...view.all('volume')].flatMap(({ id, spec, pendingDelete, replication }) => {
    if (!pendingDelete || spec?.labels[STACK_LABEL] !== stack) return [];
    if (!can(caller, 'read', { kind: 'volume', name: spec.name, labels: spec.labels })) return [];
    const nodeIds =
      replication?.copies ?? view.byKey('claim', 'volume', id).map(({ nodeId }) => nodeId);
    // The removal continues only when all of these nodes are up.
    const down = nodeIds.filter((nodeId) => isDown(view.get('node', nodeId)));
    return (down.length > 0 ? down : ['']).map((nodeId) => entry(spec.name, nodeId));
  });
  return [...local, ...ofCluster];
}
