// Searches the tasks of a service while its image is built, so that the plan need not wait for the nodes.

import type { TaskJson } from '../../docker/api/swarm.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { type ServiceFiles, TaskSearches, tasksPath } from './task-searches.ts';

/** Tasks keep writing, so the plan repeats a search that began longer ago than this. */
const MAX_AGE_MS = 2_000;

type Search = Readonly<{ expiry: AbortSignal; files: Promise<ServiceFiles | undefined> }>;

export class EarlySearches {
  readonly #api: Pick<ClusterApi, 'tryGet'>;
  readonly #expiryAfter: (ms: number) => AbortSignal;
  readonly #searches = new Map<string, Search>();

  constructor(
    api: Pick<ClusterApi, 'tryGet'>,
    expiryAfter = (ms: number) => AbortSignal.timeout(ms),
  ) {
    this.#api = api;
    this.#expiryAfter = expiryAfter;
  }

  /** Starts the searches in the background. They end when their results expire. */
  start(services: readonly string[]): void {
    const expiry = this.#expiryAfter(MAX_AGE_MS);
    const api = { tryGet: <T>(path: string) => this.#api.tryGet<T>(path, expiry) };
    const searches = new TaskSearches(api);
    const search = async (service: string) => {
      const tasks = await api.tryGet<TaskJson[]>(tasksPath(service));
      return tasks.kind === 'checked' ? searches.serviceFiles(tasks.value) : undefined;
    };
    // The plan repeats a search that has failed, and reports its error.
    for (const service of services)
      this.#searches.set(service, { expiry, files: search(service).catch(() => undefined) });
  }

  /** Returns undefined unless a recent search has covered all tasks of the service. */
  async filesOf(service: string): Promise<ServiceFiles | undefined> {
    const search = this.#searches.get(service);
    const files = await search?.files;
    return files?.found.isComplete && !search?.expiry.aborted ? files : undefined;
  }
}
