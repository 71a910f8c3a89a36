// Restores what the held services wait for, and releases each one as soon as it has everything.
import type { BindSourcesJson } from '../../../../shared/docker/api/bind-sources.ts';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { printable } from '../../../../shared/text.ts';
import { type Engine, NoDaemonError } from '../../../engine/io/engine.ts';
import { printLine, warn } from '../../../output/io/output.ts';
import { type Plan, shortImage } from '../plan-text.ts';
import { serviceName } from '../state.ts';
import { hostPathsOf, type PlannedVolume, volumeTitle } from '../volume-plan.ts';
import { removeMountServices } from './mounted.ts';
import { changeRecovery, readRecovery } from './progress.ts';
import { restoreClusterVolume, restoreLocalVolume, type VolumeContext } from './volumes.ts';

export type ServiceOptions = Readonly<{
  /** The services that start even if something is missing. */
  released: readonly string[];
  mountImage: string | undefined;
}>;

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
  const images = await currentImages(engine);
  const problems = await problemsOf(engine, plan, images, held);
  // The volumes of a released service belong to its tasks.
  const waiting = plan.volumes.filter(
    ({ kind, services }) =>
      kind !== 'kept' && (services.length === 0 || services.some((name) => held.has(name))),
  );
  const updateHolds = async () => {
    for (const [Name, before] of held) {
      const next = waiting.find(({ services }) => services.includes(Name));
      const problem = options.released.includes(Name) ? undefined : problems.get(Name)?.join('; ');
      const Reason = problem ?? (next && `volume ${next.name} is not restored yet`);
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
    if (volume.kind === 'local') return restoreLocalVolume(context, volume, hostOf(plan, volume));
    const usable = volume.services
      .flatMap((name) => images.get(name) ?? [])
      .find((image) => !plan.missingImages.has(image));
    return restoreClusterVolume(context, volume, options.mountImage ?? usable);
  };

  let failed = 0;
  await updateHolds();
  for (const volume of [...waiting]) {
    try {
      await restore(volume);
    } catch (error) {
      if (error instanceof NoDaemonError) throw error;
      const problem = `cannot restore volume ${volumeTitle(plan.state, volume)}: ${messageOf(error)}`;
      for (const name of volume.services)
        problems.set(name, [...(problems.get(name) ?? []), problem]);
      const isAccepted = volume.services.some((name) => options.released.includes(name));
      if (volume.backups.length > 0) warn(problem);
      if (volume.backups.length > 0 && !isAccepted) failed++;
    }
    waiting.shift();
    await updateHolds();
  }
  return failed;
}

/** A volume of an unknown or removed node goes to the first of the new nodes. */
function hostOf({ pairs }: Plan, { nodeId }: PlannedVolume) {
  const pair = pairs.find(({ lost }) => lost.id === nodeId) ?? pairs[0];
  if (pair === undefined) throw new Error('no node replaces its node');
  return pair.next;
}

/** Returns the image of each service by name. The user can have replaced a missing image since the restore. */
async function currentImages(engine: Engine): Promise<Map<string, string>> {
  const services = await engine.get<ServiceJson[]>('/services');
  return new Map(
    services.map(({ Spec }) => [Spec.Name, Spec.TaskTemplate.ContainerSpec?.Image ?? '']),
  );
}

/** Returns the missing images and host paths of the held services, by service name. */
async function problemsOf(
  engine: Engine,
  { state, missingImages }: Plan,
  images: ReadonlyMap<string, string>,
  held: ReadonlyMap<string, string>,
): Promise<Map<string, string[]>> {
  const problems = new Map<string, string[]>();
  for (const service of state.services) {
    const name = serviceName(service);
    if (!held.has(name)) continue;
    const image = images.get(name) ?? '';
    const found = missingImages.has(image) ? [`image ${shortImage(image)} is missing`] : [];
    for (const { secretName } of service.spec?.task?.container?.secrets ?? []) {
      if (missingImages.has(secretName)) found.push(`the shipped files ${secretName} are missing`);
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
