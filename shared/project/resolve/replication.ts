// Computes what a deployment has to do so that the volumes of a stack are replicated as its file says.
import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { VolumeJson } from '../../docker/api/engine.ts';
import type { ReplicationNodeJson } from '../../docker/api/replication.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { NodeJson } from '../../docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../docker/api/volume-overview.ts';
import type { VolumeContentJson } from '../../docker/api/volume-replacement.ts';
import { ShoalError } from '../../errors.ts';
import { STACK_LABEL, VOLUME_REPLICATE_LABEL } from '../../labels/names.ts';
import {
  initialSize,
  isAutoReplicated,
  managersRefusal,
  replicatedNameOf,
} from '../../model/volume/auto-replication.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { type ReplicateSettings, readReplicate } from '../compose/x-replicate.ts';
import type { Finding } from '../plan/findings.ts';
import type { Step } from '../steps/steps.ts';
import { clusterVolumesIn } from '../steps/volume-steps.ts';
import { mountsOf } from './bind-records.ts';
import type { ClusterReader, Project } from './client.ts';
import { isResolvedMount } from './replicated-mounts.ts';
import { type Choice, chooseReplicated, exceptionFinding } from './replication-choice.ts';
import { lookUpSources } from './source-lookup.ts';
import { readLocations } from './volume-locations.ts';

export type ReplicationSteps = Readonly<{
  /** The steps that create and resize volumes. */
  steps: readonly Step[];
  /** The existing volumes that change their kind. */
  conversions: readonly VolumeContentJson[];
  /** The stack's volumes that are replicated afterwards, although the file declares no driver for them. */
  names: ReadonlySet<string>;
  findings: readonly Finding[];
}>;

export type ReplicationInput = Readonly<{
  stack: string;
  project: Project;
  services: readonly ServiceSpecJson[];
  /** The running services, as the managers store them. */
  live: readonly ServiceSpecJson[];
}>;

type Added = Readonly<{
  choice: Choice;
  isConverted: boolean;
  sizeBytes: number;
  isMeasured: boolean;
}>;

const UNUSED: ReplicationSteps = { steps: [], conversions: [], names: new Set(), findings: [] };

/** Throws ShoalError `failed-precondition` if the cluster cannot replicate a volume that the file asks for. */
export async function replicationSteps(
  api: ClusterReader,
  input: ReplicationInput,
): Promise<ReplicationSteps> {
  const { stack, project, services, live } = input;
  const settings = project.reading(() => readReplicate(project.tree, stack));
  const isInUse = isRequested(settings) || live.flatMap(mountsOf).some(isResolvedMount);
  if (!isInUse && !(await hasKeptVolume(api, input))) return UNUSED;
  const [nodes, { Volumes }] = await Promise.all([
    api.get<NodeJson[]>('/nodes'),
    api.get<{ Volumes: VolumeJson[] }>('/volumes'),
  ]);
  const existing = new Map(clusterVolumesIn(Volumes).map((one) => [one.Name, one]));
  const names = new Set(existing.keys());
  const choices = chooseReplicated(services, { settings, nodes, replicated: names, live });
  const [steps, conversions, findings]: [Step[], VolumeContentJson[], Finding[]] = [[], [], []];
  for (const choice of choices) {
    const volume = existing.get(choice.name);
    if (volume === undefined) findings.push(...exceptionFinding(choice, settings));
    else if (!isAutoReplicated(volume.Labels) || volume.Labels[STACK_LABEL] !== stack) continue;
    else if (choice.exception === undefined) steps.push(...resizeSteps(choice, volume));
    else {
      names.delete(choice.name);
      conversions.push({ Volume: choice.name, ConvertTo: 'local' });
      findings.push({ code: 'replication-ended', volume: choice.name, services: choice.services });
    }
  }
  const wanted = choices.filter(({ name, exception }) => !exception && !existing.has(name));
  if (wanted.length === 0) return { steps, conversions, names, findings };

  checkCluster(nodes);
  const added = await findData(api, input, wanted, findings);
  for (const { choice, isConverted, ...size } of added) {
    const { name: volume, services: users } = choice;
    names.add(volume);
    if (isConverted) conversions.push(conversionOf(choice));
    else steps.push({ kind: 'create-volume', name: volume, volume: bodyOf(choice) });
    const stopped = isConverted ? { stopped: users } : {};
    findings.push({ code: 'replication-started', volume, ...size, ...stopped });
  }
  if (added.length > 0) findings.push(await costOf(api));
  return { steps, conversions, names, findings };
}

function isRequested({ isOn, volumes, mounts }: ReplicateSettings): boolean {
  return isOn || [...volumes.values(), ...mounts.values()].some((one) => one.isOn);
}

/** Reports whether the file mounts a volume of `x-replicate` that no running service shows, as after `stack rm`. */
async function hasKeptVolume(
  api: ClusterReader,
  { services, live }: ReplicationInput,
): Promise<boolean> {
  const volumesOf = (specs: readonly ServiceSpecJson[]) =>
    new Set(
      specs
        .flatMap(mountsOf)
        .flatMap(({ Type, Source }) =>
          Type === 'volume' && Source ? replicatedNameOf(Source) : [],
        ),
    );
  const mounted = volumesOf(live);
  const added = [...volumesOf(services)].filter((name) => !mounted.has(name));
  if (added.length === 0) return false;
  const { Volumes } = await api.get<{ Volumes: VolumeJson[] }>('/volumes');
  return clusterVolumesIn(Volumes).some(
    ({ Name, Labels }) => added.includes(Name) && isAutoReplicated(Labels),
  );
}

function checkCluster(nodes: readonly NodeJson[]): void {
  const refusal = managersRefusal(nodes.filter(({ ManagerStatus }) => ManagerStatus).length);
  if (refusal !== undefined) throw new ShoalError('failed-precondition', refusal);
}

/** Finds out which volumes exist as local ones. Adds a finding for a volume whose current copy is unknown. */
async function findData(
  api: ClusterReader,
  { live }: ReplicationInput,
  wanted: readonly Choice[],
  findings: Finding[],
): Promise<Added[]> {
  const { Nodes } = await lookUpSources(
    api,
    wanted.map(({ name }) => name),
  );
  const [records, overview] =
    Nodes === undefined
      ? []
      : await Promise.all([
          readLocations(api, {}),
          api.get<VolumeOverviewJson>('/cluster/volumes'),
        ]);
  const mounted = live.flatMap(mountsOf).map(({ Source = '' }) => replicatedNameOf(Source));
  return wanted.flatMap((choice): Added[] => {
    const { name, sizeBytes, limitBytes } = choice;
    const holders = (Nodes ?? []).filter(({ Sources }) =>
      ['present', 'written'].includes(Sources[name] ?? ''),
    );
    const record = records?.find(({ Volume }) => Volume === name);
    // A deployment records the only copy of a volume that the stack did not mount before.
    if (record === undefined && holders.length > (mounted.includes(name) ? 0 : 1)) {
      findings.push({ code: 'not-replicated', volume: name, why: 'unknown-copy' });
      return [];
    }
    const isConverted = record !== undefined || holders.length > 0 || mounted.includes(name);
    const rows = overview?.Volumes.filter(({ Name }) => Name === name) ?? [];
    const row = rows.find(({ Copy }) => Copy === 'current') ?? rows[0];
    const used = row === undefined ? 0 : row.UsedBytes;
    const size = initialSize(used ?? 0, sizeBytes, limitBytes);
    return [{ choice, isConverted, sizeBytes: size, isMeasured: used !== undefined }];
  });
}

async function costOf(api: ClusterReader): Promise<Finding> {
  const nodes = await api.get<ReplicationNodeJson[]>('/cluster/replication');
  const able = nodes.filter(({ Problem }) => Problem === '');
  const unable = [
    ...Map.groupBy(
      nodes.filter((node) => !able.includes(node)),
      ({ Problem }) => Problem,
    ),
  ].map(
    ([problem, same]) =>
      `${same
        .map(({ Hostname }) => Hostname)
        .sort()
        .join(', ')}: ${problem}`,
  );
  if (able.length < 2)
    throw new ShoalError(
      'failed-precondition',
      `x-replicate needs two nodes that can hold copies, but ${able.length === 0 ? 'none' : 'only one'} can.\n${unable.join('\n')}`,
    );
  const times = able.flatMap(({ RoundTripMs }) => RoundTripMs ?? []);
  return {
    code: 'replication-cost',
    roundTripMs: times.length > 0 ? Math.max(...times) : undefined,
    fileNodes: able.flatMap(({ Hostname, UsesFiles }) => (UsesFiles ? Hostname : [])).sort(),
    unable,
  };
}

function resizeSteps(
  { name, sizeBytes, limitBytes }: Choice,
  { ClusterVolumeSpec: { CapacityRange } }: ClusterVolumeBody,
): Step[] {
  const { RequiredBytes = 0, LimitBytes = 0 } = CapacityRange ?? {};
  // A volume cannot shrink, so a lower limit only ends its growth.
  const limit = limitBytes && Math.max(limitBytes, RequiredBytes);
  return [
    ...(limit === LimitBytes ? [] : [{ kind: 'limit-volume', name, bytes: limit } as const]),
    ...(sizeBytes > RequiredBytes
      ? [{ kind: 'expand-volume', name, bytes: sizeBytes } as const]
      : []),
  ];
}

function conversionOf({ name, labels, sizeBytes, limitBytes }: Choice): VolumeContentJson {
  const sizes = { SizeBytes: sizeBytes, LimitBytes: limitBytes };
  return { Volume: name, ConvertTo: 'replicated', Labels: labels, ...sizes };
}

function bodyOf({ name, labels, sizeBytes, limitBytes }: Choice): ClusterVolumeBody {
  return {
    Name: name,
    Driver: REPLICATED_DRIVER,
    DriverOpts: {},
    Labels: { ...labels, [VOLUME_REPLICATE_LABEL]: 'true' },
    ClusterVolumeSpec: {
      AccessMode: { Scope: 'single', Sharing: 'all', MountVolume: {} },
      CapacityRange: {
        RequiredBytes: initialSize(0, sizeBytes, limitBytes),
        LimitBytes: limitBytes,
      },
    },
  };
}
