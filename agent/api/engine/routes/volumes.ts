import { LONGEST_PAUSE_MS } from '../../../../shared/backups/volume-selection.ts';
import { BACKUP_CONTENT_TYPE } from '../../../../shared/backups/wire.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import type { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { maybe, struct, text, textMap } from '../../../../shared/json/codec.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import { framedArchive } from '../../../../shared/volumes/backup-stream.ts';
import type { Container } from '../../../containers/runtime/types.ts';
import { BackupReceiver, type ReceiverLimits } from '../../../containers/volume/backup-receiver.ts';
import { layoutOf } from '../../../containers/volume/io/volume-archives.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { type Call, empty, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import {
  CLUSTER_VOLUMES_API,
  type ClusterVolumeDeps,
  checkLocalVolumes,
  findClusterVolume,
  hasLocalVolume,
  inspectClusterVolume,
  isCsiDriver,
  listClusterVolumes,
} from '../cluster-volumes.ts';
import type { EngineDeps } from '../deps.ts';
import { clusterVolumeSpec } from '../json/cluster-volume.ts';
import { volumeJson } from '../json/volume.ts';
import { checkHostUse, usesHosts } from '../permissions.ts';
import { anyOf, booleanIn, labelsMatch, parseFilters } from '../query/filters.ts';
import { filterByName } from '../query/name-filter.ts';
import { createClusterVolume } from './cluster-volumes.ts';

type Deps = ClusterVolumeDeps &
  Pick<
    EngineDeps,
    | 'clock'
    | 'events'
    | 'log'
    | 'runtime'
    | 'volumeArchives'
    | 'volumeBackups'
    | 'volumeClaims'
    | 'volumeOverview'
  >;

const CLIENT_LIMITS: ReceiverLimits = { pausedMs: 30_000, copiedMs: 900_000 };

export const volumeCreate = struct<
  Pick<VolumeSpec, 'name' | 'driver' | 'labels' | 'driverOptions'> & {
    cluster: VolumeSpec | undefined;
  }
>({
  name: ['Name', text],
  driver: ['Driver', text],
  labels: ['Labels', textMap],
  driverOptions: ['DriverOpts', textMap],
  cluster: ['ClusterVolumeSpec', maybe(clusterVolumeSpec)],
});

export const volumeLabels = struct<Pick<VolumeSpec, 'labels'>>({ labels: ['Labels', textMap] });

/** As in Docker, a name refers to this host's local volume if there is one, and otherwise to a cluster volume. */
export function volumeRoutes(deps: Deps): Route[] {
  return [
    ['GET /volumes', (call) => list(deps, call)],
    [
      'GET /cluster/volumes',
      async (call) => json(await deps.volumeOverview(call, isTrue(call.query.get('cluster')))),
    ],
    ['POST /volumes/create', (call) => create(deps, call)],
    ['GET /volumes/{name}', (call) => inspect(deps, call)],
    ['DELETE /volumes/{name}', (call) => remove(deps, call)],
    ['GET /volumes/{name}/state', (call) => state(deps, call)],
    ['POST /volumes/{name}/labels', (call) => addLabels(deps, call)],
    ['GET /volumes/{name}/archive', (call) => pack(deps, call)],
    ['POST /volumes/{name}/archive', (call) => restore(deps, call)],
  ];
}

/** Returns the ids of the containers that use a volume, including stopped containers and those still being created. */
export function volumeUsers(
  containers: readonly Container[],
  { volumeClaims }: Pick<EngineDeps, 'volumeClaims'>,
  name: string,
): string[] {
  const listed = containers
    .filter(({ config }) => config.mounts.some((m) => m.type === 'volume' && m.name === name))
    .map(({ config }) => config.id);
  return [...new Set([...listed, ...volumeClaims.usersOf(name)])];
}

/**
 * Like `volumeUsers`, but excludes the containers of finished tasks, which are kept only for their logs and never
 * restart.
 */
function futureUsers(
  containers: readonly Container[],
  deps: Pick<EngineDeps, 'volumeClaims'>,
  name: string,
): string[] {
  const past = containers.filter((one) => one.config.standalone === undefined && isEnded(one));
  const ids = new Set(past.map(({ config }) => config.id));
  return volumeUsers(containers, deps, name).filter((id) => !ids.has(id));
}

function isEnded({ state }: Container): boolean {
  return state.status === 'exited' || state.status === 'dead';
}

/**
 * Returns a volume's state, for moving the volume to or from this host. The request also succeeds if this host does not
 * have the volume.
 */
async function state(deps: Deps, { params }: Call): Promise<Reply> {
  const name = params.name ?? '';
  const found = await deps.volumeArchives.state(name);
  const containers = await deps.runtime.list();
  const users = futureUsers(containers, deps, name).map((id) => {
    const container = containers.find(({ config }) => config.id === id);
    // A task's container counts as running, because one that is still being created is about to start.
    const isRunning =
      container?.config.standalone === undefined ||
      ['running', 'paused'].includes(container.state.status);
    return { ID: id, Name: container?.config.name || id.slice(0, 12), Running: isRunning };
  });
  return json({
    Present: found.volume !== undefined,
    Labels: found.volume?.labels ?? {},
    Folder: found.isFolder,
    Empty: found.isEmpty,
    MovedTo: found.volume?.movedTo,
    UsedBytes: found.usedBytes,
    FreeBytes: found.freeBytes,
    Users: users,
  });
}

/**
 * Streams a volume's files as a tar archive. With `pause`, they are read at one point in time. With `framed`, the archive
 * is followed by its warnings or its error. The `X-Shoal-Volume-Users` header lists the running containers of the volume.
 */
async function pack(deps: Deps, { params, query, signal }: Call): Promise<Reply> {
  const { runtime, volumeBackups, clock, log } = deps;
  const volume = params.name ?? '';
  const source = await volumeBackups.localSource(volume);
  const users = (await runtime.list())
    .filter((one) => source.isUser(one) && one.state.status === 'running')
    .map(({ config }) => config.name || config.id.slice(0, 12));
  const warnings: string[] = [];
  const tar = volumeBackups.read([source], {
    maxPauseMs: isTrue(query.get('pause')) ? LONGEST_PAUSE_MS : 0,
    receiver: new BackupReceiver(clock, CLIENT_LIMITS),
    warn(warning) {
      warnings.push(warning);
      log.warn('the backup of a volume has a warning', { volume, warning });
    },
    signal,
  });
  // The response starts once the point in time is fixed, so that an earlier error has a status code.
  const first = await tar.next();
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      if (!first.done) yield first.value;
      yield* tar;
    } finally {
      await tar.return(undefined);
    }
  }
  const isFramed = isTrue(query.get('framed'));
  return {
    kind: 'stream',
    status: 200,
    contentType: isFramed ? BACKUP_CONTENT_TYPE : 'application/x-tar',
    headers: { 'X-Shoal-Volume-Users': users.join(', ') },
    chunks: isFramed ? framedArchive(chunks(), warnings) : chunks(),
  };
}

async function restore(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const users = async () => futureUsers(await deps.runtime.list(), deps, name);
  const labels = Object.fromEntries(
    call.query.getAll('label').map((label) => {
      const [key = '', ...value] = label.split('=');
      return [key, value.join('=')];
    }),
  );
  for (const warning of await checkLocalVolumes(deps, [{ name }])) deps.log.warn(warning);
  const tar = decompressed(call.body());
  const Warnings = await deps.volumeArchives.restore(
    name,
    tar,
    users,
    call.signal,
    labels,
    layoutOf(call.query),
  );
  deps.events.publish({
    type: 'volume',
    action: 'restore',
    actorId: name,
    attributes: { driver: 'local' },
  });
  return json({ Warnings });
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, ['name', 'label', 'driver', 'dangling']);
  const dangling = booleanIn(filters, 'dangling');
  const containers = dangling === undefined ? [] : await deps.runtime.list();
  const local = (usesHosts(call.caller) ? await deps.volumes.list() : []).filter(
    ({ name }) =>
      dangling === undefined || dangling === (volumeUsers(containers, deps, name).length === 0),
  );
  const warnings = usesHosts(call.caller) ? [...deps.volumes.warnings] : [];
  // A cluster volume is never dangling, because scripts pass the dangling volumes to `docker volume rm`.
  const cluster =
    call.api < CLUSTER_VOLUMES_API || dangling === true
      ? []
      : await listClusterVolumes(deps, call).catch((error: unknown) => {
          warnings.push(`cannot list cluster volumes: ${messageOf(error)}`);
          return [];
        });
  const named = filterByName([...local.map(volumeJson), ...cluster], filters, ({ Name }) => [Name]);
  return json({
    Volumes: named.filter(
      ({ Driver, Labels }) =>
        anyOf(filters, 'driver', (driver) => Driver === driver) &&
        labelsMatch(filters, Labels ?? {}),
    ),
    Warnings: warnings.length > 0 ? warnings : null,
  });
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const volume = await clusterVolumeOf(deps, call);
  if (volume !== undefined) return json(await inspectClusterVolume(deps, call, volume));
  const name = call.params.name ?? '';
  if (!usesHosts(call.caller)) throw new HttpError(404, `get ${name}: no such volume`);
  return json(volumeJson(await deps.volumes.get(name)));
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const { cluster, ...wanted } = volumeCreate.decode(await call.json(), '');
  const { name, driver, labels, driverOptions } = wanted;
  if (cluster !== undefined && call.api < CLUSTER_VOLUMES_API) {
    throw new HttpError(400, `ClusterVolumeSpec requires API version 1.${CLUSTER_VOLUMES_API}`);
  }
  if (cluster !== undefined || (await isClusterDriver(deps, call, driver))) {
    const spec = VolumeSpec.fromPartial({ ...cluster, ...wanted });
    return createClusterVolume(deps, call, spec, cluster === undefined);
  }
  checkHostUse(call.caller);
  for (const warning of await checkLocalVolumes(deps, [{ name }])) deps.log.warn(warning);
  const volume = await deps.volumes.ensure(name, { driver, labels, options: driverOptions });
  return json(volumeJson(volume), 201);
}

async function addLabels({ volumes }: Deps, call: Call): Promise<Reply> {
  const { labels } = volumeLabels.decode(await call.json(), '');
  await volumes.addLabels(call.params.name ?? '', labels);
  return empty(204);
}

/** The Docker client sends a `ClusterVolumeSpec` only with flags such as `--type`, so the driver's name also decides. */
async function isClusterDriver(deps: Deps, call: Call, driver: string): Promise<boolean> {
  if (driver === REPLICATED_DRIVER) return true;
  if (driver === '' || driver === 'local') return false;
  return !(await deps.volumes.drivers()).includes(driver) && isCsiDriver(deps, call, driver);
}

/** Throws if the spec of a service uses this host's copy of a volume, which can be so without any container. */
async function checkNoService({ membership }: Deps, name: string): Promise<void> {
  const { services } = await membership.servicesOfVolume(name).catch((error: unknown) => {
    const message = `cannot check whether a service uses volume ${name}: ${messageOf(error)}. To remove it without this check, run "docker volume rm ${name}" on its node`;
    throw new HttpError(503, message);
  });
  if (services.length === 0) return;
  const subject = services.length === 1 ? 'service' : 'services';
  throw new HttpError(
    409,
    `volume ${name} is in use by ${subject} ${services.join(', ')}: remove the ${subject} or the mount first`,
  );
}

/**
 * Removes a volume. `?local=1` excludes cluster volumes. Finished tasks do not block the removal if the volume has moved
 * to another host (`?moved=1`), or if the managers confirm that no service uses its name (`?unused=1`).
 */
async function remove(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const force = isTrue(call.query.get('force'));
  const isMoved = isTrue(call.query.get('moved'));
  const isLocal = isMoved || isTrue(call.query.get('local'));
  const volume = isLocal ? undefined : await clusterVolumeOf(deps, call);
  if (volume !== undefined) {
    await deps.access.control(call.caller).remove('volume', volume.id, force);
    return empty(204);
  }
  checkHostUse(call.caller);
  // The removal itself reports a volume that is missing or cannot be read.
  const { isMissing, found } = await deps.volumes.get(name).then(
    (found) => ({ isMissing: false, found }),
    (error: unknown) => ({ isMissing: isShoalError(error, 'not-found'), found: undefined }),
  );
  const isChecked = !isMissing && isTrue(call.query.get('unused'));
  if (isChecked) await checkNoService(deps, name);
  const isRetired = found !== undefined && (found.movedTo !== undefined || isChecked);
  const users = (isMoved || isRetired ? futureUsers : volumeUsers)(
    await deps.runtime.list(),
    deps,
    name,
  );
  await deps.volumes.remove(name, { force, users });
  return empty(204);
}

/** Returns the cluster volume that the request names, or undefined if the request is about a local volume. */
async function clusterVolumeOf(deps: Deps, call: Call): Promise<Volume | undefined> {
  const name = call.params.name ?? '';
  // A local volume that cannot be read is reported by the operation itself.
  const isLocal = usesHosts(call.caller) && (await hasLocalVolume(deps, name).catch(() => true));
  if (isLocal || call.api < CLUSTER_VOLUMES_API) return undefined;
  return findClusterVolume(deps, call, name);
}
