// Restores what the held services wait for, and releases each one as soon as it has everything.
import type { BindSourcesJson } from '../../../../shared/docker/api/bind-sources.ts';
import type { FileJson, ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { SHIPPED_BLOB_LABEL } from '../../../../shared/labels/names.ts';
import { printable } from '../../../../shared/text/text.ts';
import { ConnectionLostError, NoDaemonError } from '../../../engine/io/connection.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { OutageError } from '../../../follow/io/follow.ts';
import { printLine, warn } from '../../../output/io/output.ts';
import { type Plan, shortImage } from '../plan-text.ts';
import { serviceName } from '../state.ts';
import { collisionsOf, hostOf } from '../volume-placement.ts';
import { hostPathsOf, type PlannedVolume, volumeTitle } from '../volume-plan.ts';
import { removeMountServices } from './mounted.ts';
import { changeRecovery, readRecovery } from './progress.ts';
import {
  restoreClusterVolume,
  restoreLocalVolume,
  skipVolume,
  type VolumeContext,
} from './volumes.ts';

export type ServiceOptions = Readonly<{
  /** The services that start even if an image, a host path or the backup of a volume is missing. */
  released: readonly string[];
  mountImage: string | undefined;
}>;

type Containers = ReadonlyMap<string, ServiceJson['Spec']['TaskTemplate']['ContainerSpec']>;

/** Returns the number of volumes that could not be restored although they have a backup. */
export async function restoreServices(
  base: Omit<VolumeContext, 'marks'>,
  plan: Plan,
  options: ServiceOptions,
): Promise<number> {
  const { engine } = base;
  await removeMountServices(engine);
  const { Held, Marks } = await readRecovery(engine);
  const context = { ...base, marks: Marks };
  const held = new Map(Held.map(({ Name, Reason }) => [Name, Reason]));
  const containers = await currentContainers(engine);
  const problems = await problemsOf(engine, plan, containers, held);
  const omitted = collisionsOf(plan.volumes, plan.pairs).map(({ volume }) => volume);
  // The volumes of a released service belong to its tasks.
  const waiting = plan.volumes.filter(
    (volume) =>
      volume.kind !== 'kept' &&
      !omitted.includes(volume) &&
      (volume.services.length === 0 || volume.services.some((name) => held.has(name))),
  );
  // `--release` does not apply to these errors, because a service would start empty although its data exists.
  const failures = new Map<string, string[]>();
  const updateHolds = async () => {
    for (const [Name, before] of held) {
      const next = waiting.find(({ services }) => services.includes(Name));
      const missing = options.released.includes(Name) ? [] : (problems.get(Name) ?? []);
      const problem = [...(failures.get(Name) ?? []), ...missing].join('; ');
      const Reason = problem || (next && `volume ${next.name} is not restored yet`);
      if (Reason === before) continue;
      if (Reason === undefined) {
        await changeRecovery(engine, { Action: 'release', Name });
        held.delete(Name);
        printLine(printable(`released service ${Name}`));
      } else {
        await changeRecovery(engine, { Action: 'explain', Name, Reason });
        held.set(Name, Reason);
      }
    }
  };
  const restore = (volume: PlannedVolume) => {
    if (plan.skipped.includes(volume.name)) return skipVolume(context, volume);
    if (volume.kind === 'local') {
      const host = hostOf(plan.pairs, volume);
      if (host === undefined) throw new Error('no node replaces its node');
      return restoreLocalVolume(context, volume, host);
    }
    const usable = volume.services
      .flatMap((name) => containers.get(name)?.Image ?? [])
      .find((image) => !plan.missingImages.has(image));
    return restoreClusterVolume(context, volume, options.mountImage ?? usable);
  };

  let failed = 0;
  await updateHolds();
  for (const volume of [...waiting]) {
    try {
      await restore(volume);
    } catch (error) {
      if ([NoDaemonError, ConnectionLostError, OutageError].some((type) => error instanceof type))
        throw error;
      const problem = `cannot restore volume ${volumeTitle(plan.state, volume)}: ${messageOf(error)}`;
      const hasBackup = volume.backups.length > 0;
      const reasons = hasBackup ? failures : problems;
      for (const name of volume.services)
        reasons.set(name, [...(reasons.get(name) ?? []), problem]);
      if (hasBackup) {
        warn(problem);
        failed++;
      }
    }
    waiting.shift();
    await updateHolds();
  }
  return failed;
}

/** Returns the container spec of each service by name. The user can have replaced missing content since the restore. */
async function currentContainers(engine: Engine): Promise<Containers> {
  const services = await engine.get<ServiceJson[]>('/services');
  return new Map(services.map(({ Spec }) => [Spec.Name, Spec.TaskTemplate.ContainerSpec]));
}

/** Returns the names of the secrets whose shipped files this manager lacks. */
async function missingShippedFiles(engine: Engine): Promise<Set<string>> {
  const missing = new Set<string>();
  for (const { ID, Spec } of await engine.get<FileJson[]>('/secrets', {
    label: [SHIPPED_BLOB_LABEL],
  })) {
    if (!(await engine.get<{ Stored: boolean }>(`/secrets/${ID}/blob`)).Stored)
      missing.add(Spec.Name);
  }
  return missing;
}

/** Returns the missing images, shipped files and host paths of the held services, by service name. */
async function problemsOf(
  engine: Engine,
  { state, missingImages }: Plan,
  containers: Containers,
  held: ReadonlyMap<string, string>,
): Promise<Map<string, string[]>> {
  const problems = new Map<string, string[]>();
  const missingFiles = await missingShippedFiles(engine);
  for (const service of state.services) {
    const name = serviceName(service);
    if (!held.has(name)) continue;
    const { Image: image = '', Secrets = [] } = containers.get(name) ?? {};
    const found = missingImages.has(image) ? [`image ${shortImage(image)} is missing`] : [];
    for (const { SecretName = '' } of Secrets) {
      if (missingFiles.has(SecretName)) found.push(`the shipped files ${SecretName} are missing`);
    }
    for (const source of hostPathsOf(service)) {
      const query = new URLSearchParams({ source });
      const { Nodes = [] } = await engine.get<BindSourcesJson>(`/cluster/bind-sources?${query}`);
      if (!Nodes.some(({ Sources }) => Sources[source] === 'present'))
        found.push(`no node has the host path ${source}`);
    }
    if (found.length > 0) problems.set(name, found);
  }
  return problems;
}
