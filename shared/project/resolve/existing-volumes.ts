// Finds the volumes that exist before a stack first mounts them, such as those that `docker compose up` created.

import type { VolumeJson } from '../../docker/api/engine.ts';
import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { ShoalError } from '../../errors.ts';
import { PLACE_GROUP_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { hasCacheVolumes } from '../../model/volume/classify.ts';
import { canRunOnOneNode } from '../compose/one-task.ts';
import { mountsOf } from './bind-records.ts';
import type { ClusterReader } from './client.ts';
import type { FoundSources } from './source-lookup.ts';
import type { SummaryLine } from './summary-line.ts';
import { readLocations } from './volume-locations.ts';

/** A local volume whose node the deployment records, so that its tasks start there. */
export type Adoption = Readonly<{ volume: string; nodeId: string }>;

/** A volume with existing data, to which nothing directs its tasks. `text` is its warning. */
export type UnplacedVolume = Readonly<{ volume: string; text: string }>;

export type ExistingVolumes = Readonly<{
  adoptions: readonly Adoption[];
  unplaced: readonly UnplacedVolume[];
  summary: readonly SummaryLine[];
  notes: readonly string[];
}>;

/** Nodes expand templates, so a name with a template cannot be looked up. */
function isPlainVolume({ Type, Source = '', VolumeOptions }: MountJson): boolean {
  const { Name = 'local', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  const isLocal = Name === 'local' && Object.keys(Options).length === 0;
  return Type === 'volume' && Source !== '' && !Source.includes('{{') && isLocal;
}

const mountSourcesOf = (services: readonly ServiceSpecJson[]) =>
  new Set(services.flatMap(mountsOf).map(({ Source }) => Source));

const staysWithVolume = (spec: ServiceSpecJson) =>
  canRunOnOneNode(spec) && !hasCacheVolumes(spec.Labels ?? {});

/**
 * Looks up the volumes that no deployed service of the stack mounts. Throws ShoalError `invalid-argument` if an external
 * volume exists on no node. Without the hosts permission, only the volumes in the caller's scope are found, and none is adopted.
 */
export async function findExistingVolumes(
  engine: ClusterReader,
  services: readonly ServiceSpecJson[],
  live: readonly ServiceSpecJson[],
  lookUp: (names: readonly string[]) => Promise<FoundSources>,
): Promise<ExistingVolumes> {
  const deployed = mountSourcesOf(live);
  const uses = services.flatMap((spec) =>
    mountsOf(spec)
      .filter((mount) => isPlainVolume(mount) && !deployed.has(mount.Source))
      .map((mount) => ({ spec, mount })),
  );
  const byVolume = Map.groupBy(uses, ({ mount }) => mount.Source ?? '');
  const [adoptions, summary, notes]: [Adoption[], SummaryLine[], string[]] = [[], [], []];
  const unplaced: UnplacedVolume[] = [];
  if (byVolume.size === 0) return { adoptions, unplaced, summary, notes };
  const found = await lookUp([...byVolume.keys()]);
  const { VolumeNodes, RecordedVolumes = [], Nodes = VolumeNodes ?? [] } = found;
  // Reading and recording the node of a volume require the hosts permission.
  const usesHosts = VolumeNodes === undefined;
  const isRecorded = async (volume: string) =>
    usesHosts
      ? (await readLocations(engine, { volume })).length > 0
      : RecordedVolumes.includes(volume);
  for (const [volume, all] of byVolume) {
    const inState = (...states: string[]) =>
      Nodes.filter(({ Sources }) => states.includes(Sources[volume] ?? ''));
    const having = inState('present', 'written');
    const [first] = having;
    if (first === undefined) {
      const isExternal = all.some(({ mount }) => !mount.VolumeOptions?.Labels?.[STACK_LABEL]);
      if (isExternal && Nodes.length > 0 && inState('missing').length === Nodes.length)
        await requireClusterVolume(engine, volume);
      continue;
    }
    const where = `volume ${volume} exists on ${having.map(({ Hostname }) => Hostname).join(', ')}`;
    const warn = (text: string, canHideData = true) => {
      notes.push(text);
      if (canHideData) unplaced.push({ volume, text });
    };
    if (!all.every(({ spec }) => staysWithVolume(spec))) {
      if (having.length === Nodes.length) continue;
      const isCache = all.every(({ spec }) => hasCacheVolumes(spec.Labels ?? {}));
      const isKnown = await isRecorded(volume);
      warn(
        `${where}, and a task on another node starts with an empty volume`,
        !isCache && !isKnown,
      );
      continue;
    }
    if (await isRecorded(volume)) continue;
    if (having.length > 1) {
      warn(
        `${where}. To choose a copy, ${usesHosts ? '' : 'ask an administrator to '}run "shoal volume use ${volume} NODE"`,
      );
    } else if (usesHosts) {
      adoptions.push({ volume, nodeId: first.ID });
      summary.push({ text: `${where}, and its services start with that data`, volume });
    } else if (Nodes.length > 1) {
      warn(
        `${where}. Unless a service has used it there, a task on another node starts with an empty volume. To prevent that, ask an administrator to run "shoal volume use ${volume} ${first.Hostname}"`,
      );
    }
  }
  return { adoptions, unplaced, summary, notes };
}

/**
 * Adds the new volumes of each group that has an adopted volume. `depends_on` can make a deployment create another member
 * first, which would otherwise create these volumes on any node.
 */
export async function withGroupVolumes(
  engine: ClusterReader,
  adoptions: readonly Adoption[],
  services: readonly ServiceSpecJson[],
  live: readonly ServiceSpecJson[],
): Promise<Adoption[]> {
  const deployed = mountSourcesOf(live);
  const all = new Map(adoptions.map((adoption) => [adoption.volume, adoption]));
  for (const [group, members] of Map.groupBy(services, (one) => one.Labels?.[PLACE_GROUP_LABEL])) {
    if (group === undefined) continue;
    const volumes = members
      .flatMap(mountsOf)
      .filter(({ Source }) => !deployed.has(Source))
      .map((mount) => ({ ...mount, Source: mount.Source?.replace('{{.Task.Slot}}', '1') ?? '' }))
      .filter(isPlainVolume)
      .map(({ Source }) => Source);
    const nodeId = adoptions.find(({ volume }) => volumes.includes(volume))?.nodeId;
    if (nodeId === undefined) continue;
    for (const volume of volumes) {
      if (all.has(volume) || (await readLocations(engine, { volume })).length > 0) continue;
      all.set(volume, { volume, nodeId });
    }
  }
  return [...all.values()];
}

/** A cluster volume exists without being on a node. */
async function requireClusterVolume(engine: ClusterReader, volume: string): Promise<void> {
  const { Volumes } = await engine.get<{ Volumes: VolumeJson[] }>('/volumes');
  if (Volumes.some(({ Name }) => Name === volume)) return;
  throw new ShoalError(
    'invalid-argument',
    `external volume "${volume}" not found on any node: create it with "shoal volume create ${volume}", or remove "external"`,
  );
}
