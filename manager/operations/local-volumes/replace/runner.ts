import { aborted } from '../../../../shared/async/abort.ts';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import { KeyedWorkers, type Worker } from '../../../../shared/async/keyed-workers.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { ReplacedVolume, VolumeReplacement } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { isCancellablePhase } from '../../../../shared/model/volume/replacement.ts';
import { contendedWrite } from '../../../api/control/contended-write.ts';
import type { LeaderDeps } from '../../../model/loop/loop.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { replicaTasks } from '../../../model/services/replica-tasks.ts';
import { locationActions } from '../../../model/volumes/locations/records.ts';
import {
  failedReplacement,
  openReplacements,
  replacementActions,
} from '../../../model/volumes/replacements.ts';
import { runsOnce, usersOfReplaced } from '../../../safety/replaced-data.ts';
import { claimExemption } from '../../../safety/stop.ts';
import { taskStopAction } from '../../../store/desired-state.ts';
import type { VolumeCopier } from '../copier.ts';
import { ContentError, type VolumeReplacer } from './replacer.ts';
import { resultOf, type Swapped } from './result.ts';

export type ReplacementDeps = LeaderDeps &
  Readonly<{ replacer: VolumeReplacer; copier: Pick<VolumeCopier, 'inspect' | 'discard'> }>;

type Change = Readonly<{ replacement: VolumeReplacement; actions?: readonly StoreAction[] }>;

const POLL_MS = 100;
const PROGRESS_MS = 2_000;
const RETRY_PAUSES = { firstMs: 1_000, lastMs: 5_000 };
/** Until its volumes are swapped, a replacement fails if it cannot advance for this long. */
const GIVE_UP_MS = 30 * 60_000;
const MAX_TEXT = 500;
const MAX_WARNINGS = 20;

/** Carries out the open replacements until `signal` aborts. */
export async function runReplacements(deps: ReplacementDeps, signal: AbortSignal): Promise<void> {
  const { store, clock } = deps;
  const workers = new KeyedWorkers(clock, signal);
  const startAll = () => {
    for (const { id } of openReplacements(store))
      if (!workers.has(id)) workers.request(id, () => new Replacing(deps, id, signal));
  };
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'cluster')) startAll();
  });
  startAll();
  await aborted(signal);
  unsubscribe();
  await workers.exited();
}

class Replacing implements Worker {
  readonly #deps: ReplacementDeps;
  readonly #id: string;
  readonly #signal: AbortSignal;
  #failures = 0;
  #failingSinceMs = 0;

  constructor(deps: ReplacementDeps, id: string, signal: AbortSignal) {
    this.#deps = deps;
    this.#id = id;
    this.#signal = signal;
  }

  async step(): Promise<number | undefined> {
    const replacement = this.#stored();
    if (replacement === undefined || replacement.phase === 'done') return undefined;
    if (replacement.phase === 'failed') return void (await this.#discard(replacement));
    try {
      if (replacement.phase === 'filling') await this.#fill(replacement);
      else if (replacement.phase === 'stopping') await this.#stop(replacement);
      else await this.#swap(replacement);
      this.#failures = 0;
      return this.#stored()?.phase === replacement.phase ? POLL_MS : 0;
    } catch (error) {
      if (this.#signal.aborted) return undefined;
      await this.#report(replacement.phase, error).catch((failure: unknown) => {
        this.#deps.log.warn('cannot record a replacement', { error: messageOf(failure) });
      });
      return doubledMs(this.#failures, RETRY_PAUSES);
    }
  }

  async #fill({ volumes }: VolumeReplacement): Promise<void> {
    const at = volumes.findIndex(({ isFilled }) => !isFilled);
    const target = volumes[at];
    if (target === undefined) return this.#beginStopping(volumes);
    const done = new AbortController();
    const within = AbortSignal.any([this.#signal, done.signal]);
    let readBytes = 0;
    // This also ends a transfer that was cancelled, or whose node is lost.
    const follow = async () => {
      for (;;) {
        await sleepOrAbort(this.#deps.clock, PROGRESS_MS, within);
        if (within.aborted || this.#stored()?.phase !== 'filling') return [];
        this.#requireUp(target);
        if (readBytes !== this.#stored()?.readBytes)
          await this.#change('filling', (one) => ({
            replacement: { ...one, readBytes, problem: '' },
          }));
      }
    };
    const onProgress = (bytes: number) => {
      readBytes = bytes;
    };
    await this.#requireUnused(target);
    const filled = this.#deps.replacer.fill(target, this.#id, onProgress, within);
    const warnings = await Promise.race([filled, follow()]).finally(() => done.abort());
    await this.#change('filling', (one) => ({
      replacement: {
        ...one,
        problem: '',
        readBytes: 0,
        volumes: one.volumes.with(at, { ...target, isFilled: true }),
        warnings: [...one.warnings, ...warnings.map((text) => text.slice(0, MAX_TEXT))].slice(
          0,
          MAX_WARNINGS,
        ),
      },
    }));
  }

  async #beginStopping(volumes: readonly ReplacedVolume[]): Promise<void> {
    const { store } = this.#deps;
    for (const target of volumes) this.#requireUp(target);
    const names = [...new Set(volumes.map(({ volume }) => volume))];
    await this.#change('filling', (one) => ({
      replacement: { ...one, phase: 'stopping', problem: '' },
      actions: locationActions(names.flatMap((name) => store.byKey('location', 'volume', name))),
    }));
  }

  async #stop(replacement: VolumeReplacement): Promise<void> {
    for (const target of replacement.volumes) this.#requireUp(target);
    if (await this.#stopUsers(replacement)) return;
    for (const target of replacement.volumes) await this.#requireUnused(target);
    await this.#change('stopping', (one) => ({
      replacement: { ...one, phase: 'swapping', problem: '' },
    }));
  }

  /** Stops the tasks that use the old content. Reports whether any has not exited yet. */
  #stopUsers(replacement: VolumeReplacement): Promise<boolean> {
    return contendedWrite(this.#deps, this.#signal, () => this.#tryStopUsers(replacement));
  }

  async #tryStopUsers(replacement: VolumeReplacement): Promise<boolean> {
    const { store: view, writer } = this.#deps;
    const users = usersOfReplaced(view, replacement);
    const running = users.filter(({ desiredState }) => isWanted(desiredState));
    // The replicas keep serving until such a task has finished.
    const once = running.find(runsOnce);
    if (once !== undefined) throw new Error(`a task of ${once.serviceName} has not finished yet`);
    const actions = running.map((task) => {
      const service = view.get('service', task.serviceId);
      const facts = { view, service, tasks: () => replicaTasks(view, task.serviceId) };
      const approval = claimExemption(facts, 'content-replaced', [task]);
      return approval.approve(taskStopAction(task, { code: 'content-replaced' }));
    });
    if (actions.length > 0) await writer.write(actions, this.#signal);
    return users.length > 0;
  }

  async #swap(replacement: VolumeReplacement): Promise<void> {
    const { store, replacer, clock } = this.#deps;
    const isRemoved = ({ nodeId }: ReplacedVolume) => store.get('node', nodeId) === undefined;
    const present = replacement.volumes.filter((target) => !isRemoved(target));
    for (const target of present) this.#requireUp(target);
    if (await this.#stopUsers({ ...replacement, volumes: present })) return;
    const swapped: Swapped[] = [];
    for (const target of replacement.volumes) {
      const result = isRemoved(target) || (await replacer.swap(target, this.#id, this.#signal));
      if (result === true) swapped.push({ target, lost: `${target.nodeName} was removed` });
      else if (result === 'missing')
        swapped.push({ target, lost: `${target.nodeName} has lost the new content` });
      else swapped.push({ target, wasEmpty: result === 'was-empty' });
    }
    await this.#change('swapping', (one) => resultOf(store, one, swapped, clock.now()));
  }

  /** Records why a step has failed. */
  async #report(phase: string, error: unknown): Promise<void> {
    const nowMs = this.#deps.clock.monotonicMs();
    if (this.#failures++ === 0) this.#failingSinceMs = nowMs;
    const problem = messageOf(error).slice(0, MAX_TEXT);
    const isHopeless = error instanceof ContentError || nowMs - this.#failingSinceMs > GIVE_UP_MS;
    const fails = isHopeless && isCancellablePhase(phase);
    if (!fails && problem === this.#stored()?.problem) return;
    this.#deps.log.warn('cannot replace the content of a volume', { id: this.#id, error: problem });
    await this.#change(phase, (one) => ({
      replacement: fails ? failedReplacement(one, problem) : { ...one, problem },
    }));
  }

  /** A copy on a node that cannot be reached stays, and the node removes it after a day if it is unfinished. */
  async #discard({ volumes }: VolumeReplacement): Promise<void> {
    const { copier, log } = this.#deps;
    for (const { nodeId, volume } of volumes) {
      await copier.discard({ nodeId, volume, copyId: this.#id }, this.#signal).catch((error) => {
        log.warn('cannot remove a staged copy', { volume, error: messageOf(error) });
      });
    }
  }

  #requireUp({ nodeId, nodeName }: ReplacedVolume): void {
    const node = this.#deps.store.get('node', nodeId);
    if (node === undefined) throw new ContentError(`${nodeName} was removed`);
    if (isDown(node))
      throw new Error(
        `${nodeName} is down: start it, or if it is lost for good, run "shoal node rm --force ${nodeName}"`,
      );
  }

  /** Throws if something would keep the node from swapping the volume after its tasks have stopped. */
  async #requireUnused(target: ReplacedVolume): Promise<void> {
    const { volume, nodeId, nodeName } = target;
    this.#requireUp(target);
    const facts = await this.#deps.copier.inspect(nodeId, volume, this.#signal);
    const names = facts.runningContainers.flatMap(({ name, taskId }) => (taskId ? [] : name));
    if (!facts.isPlain)
      throw new ContentError(`volume ${volume} on ${nodeName} is backed by a device or a plugin`);
    if (names.length > 0)
      throw new ContentError(
        `volume ${volume} on ${nodeName} is in use by ${names.join(', ')}: stop these containers first`,
      );
  }

  /** Writes a change, unless the replacement has left `phase`. */
  #change(phase: string, change: (stored: VolumeReplacement) => Change): Promise<void> {
    const { store, writer } = this.#deps;
    return contendedWrite(this.#deps, this.#signal, async () => {
      const [cluster, stored] = [store.cluster(), this.#stored()];
      if (cluster === undefined || stored?.phase !== phase) return;
      const { replacement, actions = [] } = change(stored);
      await writer.write([...replacementActions(cluster, [replacement]), ...actions], this.#signal);
    });
  }

  #stored(): VolumeReplacement | undefined {
    return this.#deps.store.cluster()?.volumeReplacements.find(({ id }) => id === this.#id);
  }
}
