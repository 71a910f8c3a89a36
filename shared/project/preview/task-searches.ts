// Has the nodes search the files of tasks.

import { Limiter } from '../../async/limiter.ts';
import { type Checked, TIMED_OUT, UNSUPPORTED, unchecked } from '../../checked.ts';
import type { HiddenFilesJson } from '../../docker/api/image-files.ts';
import type { NodeJson, TaskJson } from '../../docker/api/swarm.ts';
import type { WrittenFilesJson } from '../../docker/api/written-files.ts';
import { IMAGE_VOLUME_LABEL } from '../../labels/names.ts';
import { dataVolumesOf, writtenFilesPath } from '../../model/container/written-files.ts';
import { normalizedPath } from '../../model/volume/bind-paths.ts';
import { isKeptVolume } from '../../model/volume/derived-volumes.ts';
import type { KeptVolume, WrittenFiles } from '../plan/facts.ts';
import type { ClusterApi } from '../steps/apply.ts';

/** Limits the search in a service with many replicas. */
const MAX_SEARCHED_TASKS = 100;
/** A browser has six connections to a server, and a request that waits for one would use up its time. */
const CONCURRENT_SEARCHES = 6;
/** How long one search can take, from its own start. A node ends its part after 5 s. */
const SEARCH_MS = 8_000;

/** A reason why a search may have missed files. `isUnavoidable` is as in `UncheckedFact`. */
type Gap = Readonly<{ reason: string; isUnavoidable?: true }>;

/** The files that a service's tasks have written outside their mounts. */
export type ServiceFiles = Readonly<{
  found: WrittenFiles;
  gaps: readonly Gap[];
  /** Whether the service has tasks, and none of them runs. */
  isStopped: boolean;
  /** The kept mounts of the tasks that are meant to run. */
  kept: readonly Omit<KeptVolume, 'service'>[];
}>;

export const tasksPath = (service: string): string =>
  `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`;

/** Reports whether a task has been ready and then restarted in its container, which still has its files in any state. */
function hasRestarted({ DesiredState, Status }: TaskJson): boolean {
  const isWanted = ['ready', 'running'].includes(DesiredState);
  return isWanted && Status.Restarts !== undefined && Status.ReadyAt !== undefined;
}

/** Returns the kept mounts of the tasks that are meant to run. */
export function keptOf(tasks: readonly TaskJson[]): ServiceFiles['kept'] {
  const kept = tasks
    .filter(({ DesiredState }) => ['ready', 'running'].includes(DesiredState))
    .flatMap(({ Spec }) => Spec.ContainerSpec?.Mounts ?? [])
    .flatMap(({ Source: source = '', Target = '', VolumeOptions: { Labels = {} } = {} }) => {
      const found = {
        source,
        target: normalizedPath(Target),
        isOfImage: IMAGE_VOLUME_LABEL in Labels,
      };
      return isKeptVolume(source, Labels) ? found : [];
    });
  return [...new Map(kept.map((one) => [one.target, one])).values()];
}

/** The searches of one command. Once a search on a node has timed out, the node gets no further ones. */
export class TaskSearches {
  readonly #api: Pick<ClusterApi, 'tryGet'>;
  readonly #limiter = new Limiter(CONCURRENT_SEARCHES);
  readonly #silentNodes = new Set<string | undefined>();
  /** The request in progress, which concurrent searches share. */
  #nodes: Promise<Checked<NodeJson[]>> | undefined;

  constructor(api: Pick<ClusterApi, 'tryGet'>) {
    this.#api = api;
  }

  /** Searches the replicas among all tasks of a service. */
  async serviceFiles(tasks: readonly TaskJson[]): Promise<ServiceFiles> {
    const running = tasks.filter(
      (one) => ['starting', 'running'].includes(one.Status.State) || hasRestarted(one),
    );
    const replicas = running.filter(
      (one) =>
        one.PreStartStep === undefined && (one.DesiredState === 'running' || hasRestarted(one)),
    );
    const isStopped = tasks.length > 0 && running.length === 0;
    return { ...(await this.writtenFiles(replicas)), isStopped, kept: keptOf(tasks) };
  }

  async writtenFiles(tasks: readonly TaskJson[]): Promise<Pick<ServiceFiles, 'found' | 'gaps'>> {
    // What a task writes before it is ready, its replacement writes again.
    const ready = tasks.filter((one) => one.Status.State === 'running' || hasRestarted(one));
    const results = await Promise.all(
      ready.slice(0, MAX_SEARCHED_TASKS).map((task) => {
        const query = `?ready=${Date.parse(task.Status.ReadyAt ?? task.Status.Timestamp)}`;
        return this.#search<WrittenFilesJson>(task, (id) => writtenFilesPath(id) + query);
      }),
    );
    const reports = results.flatMap((one) => (one.kind === 'checked' ? one.value : []));
    const failures = results.map(async (result, at): Promise<Gap[]> => {
      if (result.kind === 'checked') return [];
      const isUnavoidable = result === UNSUPPORTED || (await this.#isDown(ready[at]?.NodeID));
      return [{ reason: result.reason, ...(isUnavoidable && { isUnavoidable }) }];
    });
    const gaps = (await Promise.all(failures)).flat();
    if (reports.some(({ Complete }) => !Complete))
      gaps.push({ reason: 'a task has changed too many files' });
    if (ready.length > results.length)
      gaps.push({ reason: `only ${results.length} tasks were searched`, isUnavoidable: true });
    const byPath = Map.groupBy(
      reports.flatMap(({ Directories }) => Directories),
      ({ Path }) => Path,
    );
    const found = {
      directories: Array.from(byPath, ([path, all]) => ({
        path,
        files: all.reduce((sum, { Files }) => sum + Files, 0),
        sizeBytes: all.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0),
      })),
      volumes: reports.flatMap(dataVolumesOf),
      isComplete: gaps.length === 0 && ready.length === tasks.length,
    };
    return { found, gaps: [...new Map(gaps.map((gap) => [JSON.stringify(gap), gap])).values()] };
  }

  /** Returns the files of a task's image that its mounts hide. */
  hiddenFiles(task: TaskJson): Promise<Checked<HiddenFilesJson>> {
    return this.#search(task, (id) => `/containers/${id}/hidden-files`);
  }

  async #isDown(nodeId: string | undefined): Promise<boolean> {
    this.#nodes ??= this.#api
      .tryGet<NodeJson[]>('/nodes', AbortSignal.timeout(SEARCH_MS))
      .finally(() => {
        this.#nodes = undefined;
      });
    const nodes = await this.#nodes;
    const node = nodes.kind === 'checked' && nodes.value.find(({ ID }) => ID === nodeId);
    return node ? node.Status.State !== 'ready' : false;
  }

  #search<T>({ NodeID, Status }: TaskJson, pathOf: (id: string) => string): Promise<Checked<T>> {
    return this.#limiter.run(async () => {
      const id = Status.ContainerStatus?.ContainerID;
      if (!id) return unchecked('a task has not reported its container');
      if (this.#silentNodes.has(NodeID)) return TIMED_OUT;
      const result = await this.#api.tryGet<T>(pathOf(id), AbortSignal.timeout(SEARCH_MS));
      if (result === TIMED_OUT) this.#silentNodes.add(NodeID);
      return result;
    });
  }
}
