import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { VolumeJson } from '../../shared/docker/api/engine.ts';
import { MIGRATE_COPY_LABEL, MIGRATE_STOPPED_LABEL } from '../../shared/labels/names.ts';
import { volumesOf } from './convert-container.ts';
import { verificationOf } from './labels.ts';
import { type Member, targetState, usersOf } from './members.ts';
import {
  acceptsVolumes,
  type CheckJob,
  type Item,
  type Options,
  type VolumeJob,
} from './plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot, ShoalVolume } from './snapshots.ts';

export type Context = Readonly<{
  old: DockerSnapshot;
  now: ShoalSnapshot;
  options: Options;
  members: readonly Member[];
  /** Keys of the services and containers that are stopped before their volumes are copied. */
  stopping: ReadonlySet<string>;
}>;

/**
 * The reason why a volume cannot be copied now. `busy` means that a Docker container may be writing to it. `used-here`
 * means that Shoal containers are using an outdated copy. `foreign` means that Shoal has a volume with this name that
 * no migration created.
 */
export type Block = 'busy' | 'used-here' | 'foreign';

const FOREIGN = 'already exists in Shoal and was not created by a migration';

/**
 * Returns the volumes that cannot be copied now, by name. They block the migration of the services and containers that
 * use them.
 */
export function blockedVolumes(context: Context): Map<string, Block> {
  return new Map(
    context.old.volumes.flatMap((volume) => {
      const state = stateOf(volume, context);
      return state === 'busy' || state === 'used-here' || state === 'foreign'
        ? [[volume.Name, state] as const]
        : [];
    }),
  );
}

export function planVolume(
  volume: VolumeJson,
  context: Context,
  block: Block | undefined,
): Item<VolumeJob | CheckJob> {
  const { Name, Driver, Labels, Options: driverOptions } = volume;
  const { old, now, members, stopping } = context;
  const item = { kind: 'volume', name: Name } as const;
  const copies = isPlainDirectory(volume);
  const busy = busyUsers(volume, context).join(', ');
  switch (block ?? stateOf(volume, context)) {
    case 'there':
      return { ...item, verdict: 'there', notes: [] };
    case 'accepted':
      return { ...item, verdict: 'there', notes: [`${FOREIGN}: Docker's files are not copied`] };
    case 'foreign': {
      const notes = [
        `${FOREIGN}: remove it from Shoal to copy Docker's files, or use it as it is with --service NAME --volumes-copied`,
      ];
      return { ...item, verdict: 'wait', notes };
    }
    case 'check': {
      const notes = ['will be checked for changes in Docker since it was copied'];
      return { ...item, verdict: 'there', notes, job: { checks: true } };
    }
    case 'busy': {
      const hint =
        old.role === 'worker'
          ? 'stop the service on a Docker manager'
          : stopAdvice(context.options);
      const notes = [`in use by ${busy}: ${hint}`];
      return { ...item, verdict: 'wait', notes };
    }
    case 'used-here': {
      const notes = [
        'changed in Docker since it was copied: remove the Shoal containers that use the outdated copy',
      ];
      return { ...item, verdict: 'wait', notes };
    }
    case 'make': {
      const stopped = members.flatMap((one) =>
        one.kind === 'container' &&
        one.volumes.includes(Name) &&
        (stopping.has(one.name) || one.wasStopped)
          ? [one.title]
          : [],
      );
      const marks = {
        ...(copies && { [MIGRATE_COPY_LABEL]: busy === '' ? 'whole' : 'in-use' }),
        ...(stopped.length > 0 && { [MIGRATE_STOPPED_LABEL]: stopped.join(',') }),
      };
      const here = now.volumes.get(Name);
      const notes = [
        ...(copies ? [] : ['the files are on a device or managed by a plugin, and are not copied']),
        ...(busy === ''
          ? []
          : [`may be inconsistent, because ${busy} can write to it during the copy`]),
        ...(here === undefined || here.isEmpty
          ? []
          : ['replaces an earlier copy, or fails if that copy was modified']),
      ];
      const spec = {
        Name,
        Driver,
        DriverOpts: driverOptions ?? {},
        Labels: { ...Labels, ...marks },
      };
      return {
        ...item,
        verdict: 'make',
        notes,
        job: { spec, copies, replaces: here !== undefined },
      };
    }
  }
}

/** Returns the remedy for a workload that keeps running in Docker and so blocks a migration. */
export function stopAdvice({ stopOld }: Options): string {
  return stopOld ? 'migrate that workload in the same run, or stop it' : 'omit --no-stop-old';
}

function stateOf(
  volume: VolumeJson,
  context: Context,
): Block | 'make' | 'there' | 'accepted' | 'check' {
  const { old, now, options } = context;
  const here = now.volumes.get(volume.Name);
  if (!isPlainDirectory(volume)) return here === undefined ? 'make' : 'there';
  const isBusy = busyUsers(volume, context).length > 0;
  const copy = here?.labels[MIGRATE_COPY_LABEL];
  const users = context.members.filter(({ volumes }) => volumes.includes(volume.Name));
  const isMigrated = users.length > 0 && users.every((one) => targetState(one, now) === 'same');
  if (here !== undefined && copy === undefined && (here.isUsed || !here.isEmpty)) {
    return isMigrated || acceptsVolumes(options) ? 'accepted' : 'foreign';
  }
  if (here !== undefined && (!here.isEmpty || here.isUsed)) {
    const isOutdated = copy === 'in-use' || wasUsedSince(volume, here, old.containers);
    // A rollback left a complete copy of the volume in Shoal. A migrated container must not start with that copy while
    // the Docker volume has newer files.
    if (copy === 'whole' && isBusy && !here.isUsed) return options.live ? 'make' : 'busy';
    if (isBusy) return 'there';
    // Swarm removes the containers of a stopped service, so only the files show whether it has written to the volume.
    if (!isOutdated) {
      // Without a digest, a copy that Shoal has modified cannot be checked.
      const isUncheckable =
        !verificationOf(here.labels) && usersOf(volume.Name, now.containers).length > 0;
      return isMigrated || isUncheckable ? 'there' : 'check';
    }
    return here.isUsed ? 'used-here' : 'make';
  }
  return isBusy && !options.live ? 'busy' : 'make';
}

/** Reports whether a volume is a plain directory on the host, and not backed by a device or plugin. */
function isPlainDirectory({ Driver, Options: options }: VolumeJson): boolean {
  return Driver === 'local' && Object.keys(options ?? {}).length === 0;
}

/**
 * Reports whether a Docker container may have written to the volume after it was copied, because the container is
 * running or was started after the copy.
 */
function wasUsedSince(
  { Name }: VolumeJson,
  { createdAt = '', labels }: ShoalVolume,
  containers: readonly ContainerInspectJson[],
): boolean {
  const copiedAtMs = verificationOf(labels)?.atMs ?? Date.parse(createdAt);
  return containers.some(
    (one) =>
      volumesOf(one).includes(Name) &&
      (one.State.Running || Date.parse(one.State.StartedAt ?? '') > copiedAtMs),
  );
}

/** Returns the services and containers that have the volume mounted in Docker and will not be stopped. */
function busyUsers({ Name }: VolumeJson, { old, stopping }: Context): string[] {
  return [...new Set(usersOf(Name, old.containers))].filter((name) => !stopping.has(name));
}
