import type { BindCompareJson, BindCopyJson } from '../../../../shared/docker/api/bind-files.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { requireTreeResponding } from '../../../../shared/io/user-paths.ts';
import type { Runtime } from '../../../containers/runtime/types.ts';
import { compareVolume } from '../../../containers/shipped/io/seeded-volume.ts';
import { seededRootOf } from '../../../containers/shipped/io/shipped-mounts.ts';
import {
  type Preparation,
  writePreparation,
} from '../../../containers/shipped/io/volume-records.ts';
import { isOutdated } from '../../../containers/volume/copy-choice.ts';
import { isPlainDirectory } from '../../../containers/volume/io/local-volumes.ts';
import type { Volumes } from '../../../containers/volume/types.ts';

type Deps = Readonly<{ volumes: Pick<Volumes, 'get'>; runtime: Pick<Runtime, 'list'> }>;

/** Compares this host's volumes of binds with other versions of their files, and stores the decisions of a deployment. */
export class BindVolumes {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  async compare(name: string, request: BindCompareJson): Promise<BindCopyJson> {
    const found = await this.#find(name);
    if (found === undefined) return { State: 'missing' };
    return { ...(await compareVolume(found.root, request)), InUse: found.isInUse };
  }

  /** Throws ShoalError `not-found` if this host no longer has the volume. */
  async prepare(name: string, preparation: Preparation): Promise<void> {
    const found = await this.#find(name);
    if (found === undefined) throw new ShoalError('not-found', `volume ${name} has moved`);
    // After a failed start, no container would mount a replicated volume, so no later choice could reach it.
    const isReachable = (await this.#localRoot(name)) === found.root;
    await writePreparation(found.root, {
      ...preparation,
      Strict: preparation.Strict && isReachable,
    });
  }

  /** A replicated volume is found only through a container that mounts it. */
  async #find(name: string): Promise<Readonly<{ root: string; isInUse: boolean }> | undefined> {
    const [mounted] = (await this.#deps.runtime.list())
      .filter(({ state }) => ['running', 'paused'].includes(state.status))
      .flatMap(({ config }) => config.mounts.flatMap((mount) => seededRootOf(mount) ?? []))
      .filter((one) => one.name === name);
    const root = mounted?.root ?? (await this.#localRoot(name));
    if (root === undefined) return undefined;
    await requireTreeResponding(root);
    return { root, isInUse: mounted !== undefined };
  }

  async #localRoot(name: string): Promise<string | undefined> {
    try {
      const volume = await this.#deps.volumes.get(name);
      return isPlainDirectory(volume) && !isOutdated(volume) ? volume.mountpoint : undefined;
    } catch (error) {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    }
  }
}
