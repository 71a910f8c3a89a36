// Reads the facts for a plan that a client can find out on its own.

import type { ReleaseJson } from '../../docker/api/release.ts';
import type { TaskJson } from '../../docker/api/swarm.ts';
import { isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { isVolumeName } from '../../model/volume/volume-name.ts';
import {
  absentFrom,
  type EarlierSpec,
  type Facts,
  type KeptVolume,
  type StorageState,
  type Transition,
  type UncheckedFact,
  type WrittenFiles,
} from '../plan/facts.ts';
import { viewOfJson } from '../plan/json-view.ts';
import { isPerNode, placesOf } from '../plan/places.ts';
import {
  servicesWithNewVolumes,
  servicesWithVacatedPaths,
  storageInQuestion,
} from '../plan/plan.ts';
import { replacedServices } from '../plan/written-files.ts';
import type { ClusterReader } from '../resolve/client.ts';
import { ImageLookups } from '../resolve/image-lookups.ts';
import { lookUpSources } from '../resolve/source-lookup.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { readTogether } from '../steps/read-together.ts';
import { stackPath } from '../steps/release.ts';
import type { EarlySearches } from './early-searches.ts';
import { type LimitFacts, readLimitFacts } from './read-limits.ts';
import { keptOf, type ServiceFiles, TaskSearches, tasksPath } from './task-searches.ts';

const MAX_ATTEMPTS = 3;

export type FactReader = Pick<ClusterApi, 'get' | 'tryGet'>;

type ContainerFacts = Required<
  Pick<Facts, 'imageVolumes' | 'nextImageVolumes' | 'stopped' | 'writtenFiles' | 'unchecked'>
> &
  Pick<Facts, 'keptVolumes'>;

/** Finds out what the tasks that a release replaces have written, which volumes their images declare, and what limits their replicas. */
export async function readContainerFacts(
  api: FactReader,
  transition: Transition,
  { early, leftOver = [] }: Pick<Facts, 'leftOver'> & { early?: EarlySearches | undefined } = {},
): Promise<ContainerFacts & LimitFacts> {
  const gainsVolume = servicesWithNewVolumes(transition);
  const [lookups, searches] = [new ImageLookups(api), new TaskSearches(api)];
  const imageVolumes = new Map<string, readonly string[]>();
  const writtenFiles = new Map<string, WrittenFiles>();
  const stopped: string[] = [];
  const keptVolumes: KeptVolume[] = [];
  const unchecked = await Promise.all(
    replacedServices(transition).map(async ({ name: service, image }): Promise<UncheckedFact[]> => {
      const { found, gaps, isStopped, kept } =
        (await early?.filesOf(service)) ?? (await searchService(api, searches, service));
      if (isStopped) stopped.push(service);
      writtenFiles.set(service, found);
      keptVolumes.push(...kept.map((one) => ({ ...one, service })));
      const facts = gaps.map((gap) => ({ service, check: 'written-files', ...gap }) as const);
      if (!gainsVolume.includes(service)) return facts;
      const declared = await lookups.volumes(image);
      if ('problem' in declared)
        return [...facts, { service, check: 'image-volumes', reason: declared.problem }];
      imageVolumes.set(service, declared.paths);
      return facts;
    }),
  );
  keptVolumes.push(...(await readLeftOverVolumes(api, transition, leftOver)));
  const nextImageVolumes = new Map<string, readonly string[]>();
  const next = await readTogether(
    servicesWithVacatedPaths(transition),
    async ({ name, image }) => ({
      service: name,
      declared: await lookups.volumes(image),
    }),
  );
  for (const { service, declared } of next) {
    if ('paths' in declared) nextImageVolumes.set(service, declared.paths);
    else unchecked.push([{ service, check: 'next-image-volumes', reason: declared.problem }]);
  }
  const limits = await readLimitFacts(api, transition);
  return {
    imageVolumes,
    nextImageVolumes,
    stopped,
    writtenFiles,
    unchecked: unchecked.flat(),
    ...limits,
    ...(keptVolumes.length > 0 && { keptVolumes }),
  };
}

/** Returns the kept volumes of the services that stay although they have left the files, because a new service can be one's new name. */
async function readLeftOverVolumes(
  api: FactReader,
  { before, after }: Transition,
  leftOver: readonly string[],
): Promise<KeptVolume[]> {
  if (absentFrom(after, before).length === 0) return [];
  const volumes = await readTogether(leftOver, async (service) =>
    keptOf(await api.get<TaskJson[]>(tasksPath(service))).map((one) => ({ ...one, service })),
  );
  return volumes.flat();
}

/** Repeats a search with gaps, because those stop a script. Reading the tasks again waits for the end of an election. */
async function searchService(
  api: FactReader,
  searches: TaskSearches,
  service: string,
): Promise<ServiceFiles> {
  for (let attempt = 1; ; attempt++) {
    const files = await searches.serviceFiles(await api.get<TaskJson[]>(tasksPath(service)));
    if (attempt === MAX_ATTEMPTS || files.gaps.every((gap) => gap.isUnavoidable)) return files;
  }
}

/** Asks the nodes for the storage that the plan depends on. It is needed if the managers' check has returned no facts. */
export async function readStorageStates(
  api: ClusterReader,
  transition: Transition,
  facts: Facts,
): Promise<Map<string, StorageState>> {
  // The data of a volume with a driver or with options can exist although no node has the volume.
  const local = [...transition.before, ...transition.after].flatMap(placesOf).filter(isPerNode);
  const sources = storageInQuestion(transition, facts)
    .filter((name) => name.startsWith('/') || isVolumeName(name))
    .filter((name) => local.some(({ storage }) => storage.name === name));
  const { Nodes = [] } = sources.length === 0 ? {} : await lookUpSources(api, sources);
  return new Map(
    sources.flatMap((name): [string, StorageState][] => {
      const states = Nodes.map(({ Sources }) => Sources[name]).filter((one) => one !== 'missing');
      if (Nodes.length === 0) return [];
      if (states.length === 0) return [[name, 'missing']];
      const isUnwritten = isBindVolumeName(name) && states.every((one) => one === 'present');
      return isUnwritten ? [[name, 'unwritten']] : [];
    }),
  );
}

/** Returns the recorded specs of the services that were changed after the newest release. */
export async function readEarlierSpecs(
  api: ClusterReader,
  stack: string,
  networks: ReadonlyMap<string, string>,
): Promise<EarlierSpec[]> {
  const path = `${stackPath(stack)}/releases`;
  const [newest] = await api.get<ReleaseJson[]>(path);
  // After a release that has not succeeded, a service can also have the spec from before that release.
  if (newest?.State !== 'deployed' || newest.Modified.length === 0) return [];
  const { Services } = await api.get<ReleaseJson>(`${path}/${newest.Number}?specs=1`);
  return Services.flatMap(({ Name, Spec }) =>
    Spec && newest.Modified.includes(Name) ? { spec: viewOfJson(Spec, networks) } : [],
  );
}
