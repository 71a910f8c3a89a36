// Decides which volumes of a stack `x-replicate` applies to.
import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { NodeJson } from '../../docker/api/swarm.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { replicatedNameOf } from '../../model/volume/auto-replication.ts';
import { hasCacheVolumes, isDataPath } from '../../model/volume/classify.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { canRunOnOneNode, hasOneNode } from '../compose/one-task.ts';
import { mountKey, type ReplicateSettings, type VolumeReplicate } from '../compose/x-replicate.ts';
import type { Finding, Unreplicated } from '../plan/findings.ts';
import { mountsOf } from './bind-records.ts';
import { eligible } from './place-groups.ts';
import { constraintsOf } from './replace-binds.ts';

type Use = Readonly<{ spec: ServiceSpecJson; mount: MountJson }>;

/** A volume or a host path of the stack. Without `exception`, it is to be replicated. */
export type Choice = VolumeReplicate &
  Readonly<{
    name: string;
    labels: Readonly<Record<string, string>>;
    services: readonly string[];
    exception?: Unreplicated | undefined;
  }>;

export type ChoiceFacts = Readonly<{
  settings: ReplicateSettings;
  nodes: readonly NodeJson[];
  /** The volumes that are replicated now. */
  replicated: ReadonlySet<string>;
  live: readonly ServiceSpecJson[];
}>;

export function chooseReplicated(
  services: readonly ServiceSpecJson[],
  facts: ChoiceFacts,
): Choice[] {
  const { settings } = facts;
  const uses = services.flatMap((spec) =>
    mountsOf(spec).flatMap((mount) => (canHoldData(mount) ? { spec, mount } : [])),
  );
  const byName = Map.groupBy(uses, ({ mount }) => replicatedNameOf(mount.Source ?? ''));
  return [...byName].map(([name, all]) => {
    const own = [
      ...all.map(({ spec, mount }) => settings.mounts.get(mountKey(spec.Name, mount.Target ?? ''))),
      settings.volumes.get(name),
    ].filter((one) => one !== undefined);
    const {
      isOn = settings.isOn,
      sizeBytes = 0,
      limitBytes = 0,
    } = own.find((one) => !one.isOn) ?? own[0] ?? {};
    return {
      ...{ name, isOn, sizeBytes, limitBytes },
      labels: all[0]?.mount.VolumeOptions?.Labels ?? {},
      services: [...new Set(all.map(({ spec }) => spec.Name))],
      exception: isOn ? exceptionOf(name, all, facts) : { why: 'opted-out' },
    };
  });
}

/** Returns the finding for a volume that is not replicated, unless nothing in the file asks for replication. */
export function exceptionFinding(
  { name: volume, isOn, exception }: Choice,
  { isOn: isDefault }: ReplicateSettings,
): Finding[] {
  return exception && (isOn || isDefault) ? [{ code: 'not-replicated', volume, ...exception }] : [];
}

function canHoldData({ Type, Source = '', ReadOnly, VolumeOptions }: MountJson): boolean {
  if (Type === 'bind') return !ReadOnly && isDataPath(Source);
  const { Name, Options } = VolumeOptions?.DriverConfig ?? {};
  return (
    Type === 'volume' && Source !== '' && Name !== REPLICATED_DRIVER && Options?.type !== 'tmpfs'
  );
}

function exceptionOf(
  name: string,
  uses: readonly Use[],
  facts: ChoiceFacts,
): Unreplicated | undefined {
  const { Type, VolumeOptions } = uses[0]?.mount ?? {};
  const { Name = 'local', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  const because = (why: Unreplicated['why'], test: (spec: ServiceSpecJson) => boolean) => {
    const service = uses.find(({ spec }) => test(spec))?.spec.Name;
    return service === undefined ? undefined : { why, service };
  };
  if (Type === 'bind') return { why: 'host-path' };
  if (Name !== 'local' || Object.keys(Options).length > 0) return { why: 'driver' };
  if (VolumeOptions?.Labels?.[STACK_LABEL] === undefined) return { why: 'external' };
  // Scaling a service, adding it to a group, or the loss of a node must not end the replication of its data.
  if (facts.replicated.has(name)) return undefined;
  const grouped = because(
    'availability-group',
    ({ Labels = {} }) => AVAILABILITY_GROUP_LABEL in Labels,
  );
  if (grouped !== undefined) return grouped;
  if (uses.every(({ mount }) => mount.ReadOnly)) return { why: 'read-only' };
  const constraints = uses.flatMap(({ spec }) => constraintsOf(spec));
  const isPinned = constraints.length > 0 && eligible(constraints, facts.nodes).length < 2;
  // Replicas that already use the local volume can have several copies, of which a conversion would keep only one.
  const canHaveCopies = (spec: ServiceSpecJson) =>
    facts.live.some(
      (one) =>
        one.Name === spec.Name &&
        !hasOneNode(one) &&
        mountsOf(one).some(({ Source }) => Source === name),
    );
  return (
    because('cache', ({ Labels }) => hasCacheVolumes(Labels ?? {})) ??
    because(
      'several-tasks',
      (spec) => !canRunOnOneNode(spec) || (!hasOneNode(spec) && canHaveCopies(spec)),
    ) ??
    because('template', () => name.includes('{{')) ??
    because('pinned', (spec) => isPinned && constraintsOf(spec).length > 0)
  );
}
