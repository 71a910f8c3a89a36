// Reads the facts for the plan of `../changes` that a client can find out on its own.

import type { ReleaseJson } from '../../docker/api/release.ts';
import type { TaskJson } from '../../docker/api/swarm.ts';
import { isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { isVolumeName } from '../../model/volume/volume-name.ts';
import { servicesWithNewVolumes, storageInQuestion } from '../changes/changes.ts';
import type { EarlierSpec, Facts, StorageState, Transition } from '../changes/facts.ts';
import { viewOfJson } from '../changes/json-view.ts';
import { isPerNode, placesOf } from '../changes/places.ts';
import { stackPath } from '../plan/release.ts';
import type { ClusterReader } from './client.ts';
import { ImageLookups } from './image-lookups.ts';
import { lookUpSources } from './source-lookup.ts';

/** Finds out what the services that get a new volume can have written so far. An unreadable image has no entry. */
export async function readContainerFacts(
  api: ClusterReader,
  transition: Transition,
): Promise<Pick<Facts, 'imageVolumes' | 'stopped'>> {
  const names = servicesWithNewVolumes(transition);
  const lookups = new ImageLookups(api);
  const imageVolumes = new Map<string, readonly string[]>();
  const stopped: string[] = [];
  const services = transition.before.filter(({ name }) => names.includes(name));
  await Promise.all(
    services.map(async ({ name, image }) => {
      const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
      const tasks = await api.get<TaskJson[]>(`/tasks?filters=${filters}`);
      const isRunning = tasks.some(({ Status }) => ['starting', 'running'].includes(Status.State));
      if (tasks.length > 0 && !isRunning) stopped.push(name);
      const found = await lookups.volumes(image);
      if ('paths' in found) imageVolumes.set(name, found.paths);
    }),
  );
  return { imageVolumes, stopped };
}

/** Asks the nodes for the storage that the plan depends on. Managers of 0.5.0 and later report these states themselves. */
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
