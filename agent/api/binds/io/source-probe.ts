import { within } from '../../../../shared/async/within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { SourceState } from '../../../../shared/docker/api/bind-sources.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import {
  hasFiles,
  isEmptyUserDirectory,
  lookUpPath,
  requireTreeResponding,
} from '../../../../shared/io/user-paths.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { isAnonymousVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { isWritten } from '../../../containers/shipped/io/written-state.ts';
import type { Volumes } from '../../../containers/volume/types.ts';
import type { ProbedState, ProbedStates } from '../source-routes.ts';

const TIMEOUT_MS = 5_000;
/** Maximum number of unfinished lookups. */
const MAX_PENDING = 256;

/** Looks up paths and volumes on this host. */
export class SourceProbe {
  readonly #volumes: Pick<Volumes, 'get'>;
  readonly #clock: Clock;
  readonly #pending = new Map<string, Promise<ProbedState>>();

  constructor(volumes: Pick<Volumes, 'get'>, clock: Clock) {
    this.#volumes = volumes;
    this.#clock = clock;
  }

  /** Returns the state of each source, which is an absolute path or the name of a volume. */
  async states(sources: readonly string[], findsEmpty = false): Promise<ProbedStates> {
    const states = sources.map(async (source) => {
      const state = await this.#state(source);
      return [source, state === 'empty' && !findsEmpty ? 'present' : state] as const;
    });
    return Object.fromEntries(await Promise.all(states));
  }

  async #state(source: string): Promise<ProbedState> {
    let lookup = this.#pending.get(source);
    if (lookup === undefined) {
      if (this.#pending.size >= MAX_PENDING) return 'unknown';
      lookup = (source.startsWith('/') ? pathState(source) : this.#volumeState(source)).finally(
        () => this.#pending.delete(source),
      );
      this.#pending.set(source, lookup);
    }
    return (await within(this.#clock, TIMEOUT_MS, lookup)) ? lookup : 'unknown';
  }

  async #volumeState(name: string): Promise<SourceState> {
    try {
      const { driver, options, labels, mountpoint } = await this.#volumes.get(name);
      const isDirectory = driver === 'local' && Object.keys(options).length === 0;
      if (!isDirectory) return 'present';
      await requireTreeResponding(mountpoint);
      // A plan also protects the files that keep no task on its node, such as logs.
      const hasData =
        IMAGE_VOLUME_LABEL in labels || isAnonymousVolumeName(name)
          ? await hasFiles(mountpoint)
          : await isWritten(mountpoint);
      return hasData ? 'written' : 'present';
    } catch (error) {
      return isShoalError(error, 'not-found') ? 'missing' : 'unknown';
    }
  }
}

async function pathState(path: string): Promise<ProbedState> {
  try {
    if ((await lookUpPath(path)) === undefined) return 'missing';
  } catch {
    return 'unknown';
  }
  return (await isEmptyUserDirectory(path).catch(() => false)) ? 'empty' : 'present';
}
