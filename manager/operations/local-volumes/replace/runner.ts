import { aborted } from '../../../../shared/async/abort.ts';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import { KeyedWorkers, type Worker } from '../../../../shared/async/keyed-workers.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type {
  ReplacedVolume,
  Task,
  VolumeReplacement,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import {
  involvesReplication,
  isCancellablePhase,
} from '../../../../shared/model/volume/replacement.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import type { LeaderDeps } from '../../../model/loop/loop.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { replicaTasks } from '../../../model/services/replica-tasks.ts';
import { locationActions } from '../../../model/volumes/locations/records.ts';
import {
  failedReplacement,
  mountedFor,
  openReplacements,
  replacementActions,
} from '../../../model/volumes/replacements.ts';
import { byBudget } from '../../../safety/grant.ts';
import { needsGroupPermit, runsOnce, usersOfReplaced } from '../../../safety/replaced-data.ts';
import { claimExemption, requestPermit } from '../../../safety/stop.ts';
import { taskStopAction } from '../../../store/desired-state.ts';
import { createAction, requireAction, updateAction } from '../../../store/tables.ts';
import type { VolumeCopier, VolumeFacts } from '../copier.ts';
import { hasData } from '../step.ts';
import { ContentError, type VolumeReplacer } from './replacer.ts';
import { resultOf, type Swapped } from './result.ts';
import { mountingOf, stagedVolume } from './staged-volume.ts';

export type ReplacementDeps = LeaderDeps &
  Readonly<{ replacer: VolumeReplacer; copier: Pick<VolumeCopier, 'inspect' | 'discard'> }>;

type Change = Readonly<{ replacement: VolumeReplacement; actions?: readonly StoreAction[] }>;

const POLL_MS = 100;
const PROGRESS_MS = 2_000;
const RETRY_PAUSES = { firstMs: 1_000, lastMs: 5_000 };
/** Until its volumes are swapped, a replacement fails if it cannot advance for this long. */
const GIVE_UP_MS = 30 * 60_000;
/** A replicated volume that is not mounted after this time is reported as the problem of its replacement. */
const SLOW_MOUNT_MS = 60_000;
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
  #unmountedSinceMs: number | undefined;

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
    if (target.spec && target.stagedId === '') return this.#stage(at, target, target.spec);
    if (!(await this.#isMounted(target))) return;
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
    const filled =
      involvesReplication({ volumes: [target] }) && target.backup === ''
        ? this.#carry(target, !target.isConversion, within).then(() => [])
        : this.#deps.replacer.fill(target, this.#id, onProgress, within);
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

  /** Creates the replicated volume for a target's new content. */
  async #stage(at: number, target: ReplacedVolume, spec: VolumeSpec): Promise<void> {
    const { store, random } = this.#deps;
    this.#requireUp(target);
    const usedBytes = (await this.#localSource(target))?.usedBytes ?? 0;
    await this.#change('filling', (one) => {
      if (one.volumes[at]?.stagedId !== '') return { replacement: one };
      const staging = { replacementId: this.#id, spec, usedBytes };
      const staged = stagedVolume(store, target, staging, random);
      return {
        replacement: { ...one, volumes: one.volumes.with(at, { ...target, stagedId: staged.id }) },
        actions: [requireAction('cluster-volumes'), createAction('volume', staged)],
      };
    });
  }

  /** Returns the local volume that is copied into a replicated one, or undefined if there is no data to copy. */
  async #localSource(target: ReplacedVolume): Promise<VolumeFacts | undefined> {
    const { store, copier } = this.#deps;
    const { volume, fromVolume, nodeId, nodeName, isConversion } = target;
    if (!isConversion && fromVolume === '') return undefined;
    const facts = await copier.inspect(nodeId, fromVolume || volume, this.#signal);
    if (!isConversion) {
      if (facts.isPresent) return facts;
      throw new ContentError(`${nodeName} has no volume ${fromVolume}`);
    }
    const records = store.byKey('location', 'volume', volume).filter((one) => one.nodeId !== '');
    const elsewhere = records.find((one) => one.nodeId !== nodeId);
    if (elsewhere !== undefined)
      throw new ContentError(
        `a task has used volume ${volume} on ${elsewhere.nodeName}: try again`,
      );
    return (records[0] ? hasData(records[0], facts) : facts.isPresent) ? facts : undefined;
  }

  async #carry(target: ReplacedVolume, isFinal: boolean, signal: AbortSignal): Promise<void> {
    if (target.spec === undefined || (await this.#localSource(target)) !== undefined)
      await this.#deps.replacer.carry(target, this.#id, isFinal, signal);
  }

  /** Claims the replicated volume that a target's node has to read or write. Throws if it has not been mounted for a while. */
  async #isMounted(target: ReplacedVolume): Promise<boolean> {
    const { store, writer, clock } = this.#deps;
    const volumeId = mountedFor(store, target);
    if (volumeId === undefined) return true;
    this.#requireUp(target);
    const { waiting } = await contendedWrite(this.#deps, this.#signal, async () => {
      const mounting = mountingOf(store, volumeId, target);
      if (mounting.actions) await writer.write(mounting.actions, this.#signal);
      return mounting;
    });
    const nowMs = clock.monotonicMs();
    this.#unmountedSinceMs = waiting === undefined ? undefined : (this.#unmountedSinceMs ?? nowMs);
    if (nowMs - (this.#unmountedSinceMs ?? nowMs) > SLOW_MOUNT_MS) throw new Error(waiting);
    return waiting === undefined;
  }

  async #beginStopping(volumes: readonly ReplacedVolume[]): Promise<void> {
    const { store } = this.#deps;
    for (const target of volumes) this.#requireUp(target);
    const names = [...new Set(volumes.map(({ volume }) => volume))];
    await this.#change('filling', (one) => ({
      replacement: { ...one, phase: 'stopping', problem: '' },
      actions: [
        ...locationActions(names.flatMap((name) => store.byKey('location', 'volume', name))),
        ...names
          .flatMap((name) => store.byName('volume', name) ?? [])
          .map((volume) => updateAction('volume', volume)),
      ],
    }));
  }

  async #stop(replacement: VolumeReplacement): Promise<void> {
    for (const target of replacement.volumes) this.#requireUp(target);
    if (await this.#stopUsers(replacement)) return;
    for (const target of replacement.volumes) await this.#requireUnused(target);
    for (const target of replacement.volumes.filter(({ isConversion }) => isConversion)) {
      if (!(await this.#isMounted(target))) return;
      await this.#carry(target, true, this.#signal);
    }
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
    const stop = (task: Task) => taskStopAction(task, { code: 'content-replaced' });
    const members = running.filter((task) => needsGroupPermit(view, replacement, task));
    const actions = running
      .filter((task) => !members.includes(task))
      .map((task) => {
        const service = view.get('service', task.serviceId);
        const facts = { view, service, tasks: () => replicaTasks(view, task.serviceId) };
        return claimExemption(facts, 'content-replaced', [task]).approve(stop(task));
      });
    for (const { budget, tasks } of byBudget(view, members, this.#deps.liveness)) {
      const { approval, refusal } = requestPermit(budget, 'replacement', tasks);
      if (approval === undefined) throw new Error(reasonText(refusal));
      actions.push(...approval.record, ...tasks.map((task) => approval.approve(stop(task))));
    }
    if (actions.length > 0) await writer.write(actions, this.#signal);
    return users.length > 0;
  }

  async #swap(replacement: VolumeReplacement): Promise<void> {
    const { store, clock } = this.#deps;
    const isRemoved = ({ nodeId }: ReplacedVolume) => store.get('node', nodeId) === undefined;
    const present = replacement.volumes.filter((target) => !isRemoved(target));
    for (const target of present.filter(isSwappedOnNode)) this.#requireUp(target);
    if (await this.#stopUsers({ ...replacement, volumes: present })) return;
    const swapped: Swapped[] = [];
    for (const target of replacement.volumes)
      swapped.push(await this.#swapOne(target, isRemoved(target)));
    await this.#change('swapping', (one) => resultOf(store, one, swapped, clock.now()));
  }

  async #swapOne(target: ReplacedVolume, isRemoved: boolean): Promise<Swapped> {
    const { store, replacer } = this.#deps;
    const { spec, stagedId, nodeName } = target;
    if (spec !== undefined && store.get('volume', stagedId)?.pendingDelete !== false)
      return { target, lost: 'its new content was removed' };
    // The other copy of a replicated volume has the new content too.
    if (isRemoved)
      return spec
        ? { target, wasEmpty: target.isConversion }
        : { target, lost: `${nodeName} was removed` };
    if (!isSwappedOnNode(target)) return { target };
    const result = await (spec
      ? replacer.setAside(target, this.#signal)
      : replacer.swap(target, this.#id, this.#signal));
    return result === 'missing'
      ? { target, lost: `${nodeName} has lost the new content` }
      : { target, wasEmpty: result === 'was-empty' };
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
    for (const { nodeId, volume } of volumes.filter(({ spec }) => spec === undefined)) {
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

/** Reports whether a local volume loses its name. The name of a replicated volume changes only in the store. */
function isSwappedOnNode({ spec, isConversion }: ReplacedVolume): boolean {
  return isConversion === (spec !== undefined);
}
