import { sleep } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { ReplacedVolume, VolumeReplacement } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import {
  involvesReplication,
  isCancellablePhase,
  isOpenPhase,
} from '../../../../shared/model/volume/replacement.ts';
import type { Reason } from '../../../../shared/reasons/codes.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { nodeReference } from '../../../model/find.ts';
import type { LeaderDeps } from '../../../model/loop/loop.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { runningReleases } from '../../../model/services/releases.ts';
import { locationActions } from '../../../model/volumes/locations/records.ts';
import {
  failedReplacement,
  mountedFor,
  replacementActions,
} from '../../../model/volumes/replacements.ts';
import type { Grant } from '../../../safety/grant.ts';
import { grantTransfer, replacementTerms } from '../../../safety/transfer-stop.ts';
import { replacementTransfer, type Transfer } from '../../../safety/transfers.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import type { VolumeCopier, VolumeFacts } from '../copier.ts';
import { hasData } from '../step.ts';
import { type Attempt, type StoredDriver, TransferError } from '../transfer.ts';
import type { VolumeReplacer } from './replacer.ts';
import { resultOf, type Swapped } from './result.ts';
import { mountingOf, stagedVolume } from './staged-volume.ts';

export type ReplacementDeps = LeaderDeps &
  Readonly<{ replacer: VolumeReplacer; copier: Pick<VolumeCopier, 'inspect' | 'discard'> }>;

const POLL_MS = 100;
/** A replicated volume that is not mounted after this time is reported as the problem of its replacement. */
const SLOW_MOUNT_MS = 60_000;
const MAX_TEXT = 500;
const MAX_WARNINGS = 20;

export class ReplacementDriver implements StoredDriver {
  /** Once its volumes are being swapped, a replacement does not give up. */
  readonly patienceMs = 30 * 60_000;
  readonly #deps: ReplacementDeps;
  readonly #id: string;

  constructor(deps: ReplacementDeps, id: string) {
    this.#deps = deps;
    this.#id = id;
  }

  get isOpen(): boolean {
    return isOpenPhase(this.#find()?.phase ?? 'done');
  }

  read(): Transfer | undefined {
    return this.isOpen ? replacementTransfer(this.#deps.store, this.#stored) : undefined;
  }

  /** A swap skips the nodes that were removed, and does not need those of replicated volumes. */
  check(): void {
    const { store } = this.#deps;
    const { id, phase, volumes, releaseId } = this.#stored;
    const isSwapping = !isCancellablePhase(phase);
    const isWanted = runningReleases(store).some(({ conversions }) =>
      conversions.some(({ replacementId }) => replacementId === id),
    );
    if (releaseId && !isWanted && !isSwapping)
      throw new TransferError(`release ${releaseId} has ended`);
    for (const { nodeId, nodeName } of isSwapping ? volumes.filter(isSwappedOnNode) : volumes) {
      const node = store.get('node', nodeId);
      if (node === undefined && !isSwapping) throw new TransferError(`${nodeName} was removed`);
      if (node !== undefined && isDown(node))
        throw new Error(
          `${nodeName} is down: start it, or if it is lost for good, run "shoal node rm --force ${nodeReference(store, nodeId)}"`,
        );
    }
  }

  async prepare(attempt: Attempt): Promise<boolean> {
    const { volumes } = this.#stored;
    const at = volumes.findIndex(({ isFilled }) => !isFilled);
    const target = volumes[at];
    if (target === undefined) return true;
    if (target.spec && target.stagedId === '') await this.#stage(attempt, at, target, target.spec);
    else await this.#fill(attempt, at, target);
    return false;
  }

  grant(transfer: Transfer): Grant {
    const { store, liveness } = this.#deps;
    const grant = grantTransfer(store, transfer, replacementTerms(store, this.#stored), liveness);
    if (grant.refusal !== undefined) return grant;
    // Rewriting the records fails an assignment that the scheduler has decided before the hold.
    const names = [...new Set(this.#stored.volumes.map(({ volume }) => volume))];
    const actions = [
      ...this.#changed({ phase: 'stopping', problem: '' }),
      ...locationActions(names.flatMap((name) => store.byKey('location', 'volume', name))),
      ...names
        .flatMap((name) => store.byName('volume', name) ?? [])
        .map((volume) => updateAction('volume', volume)),
    ];
    return { actions: [...actions, ...grant.actions] };
  }

  report(refusal: Reason | undefined): StoreAction[] {
    return this.#withProblem(refusal ? reasonText(refusal) : '');
  }

  async finish(attempt: Attempt): Promise<void> {
    const { store, clock } = this.#deps;
    const { signal } = attempt;
    const { phase, volumes } = this.#stored;
    if (phase === 'stopping') {
      for (const target of volumes) await this.#requireUnused(target, signal);
      for (const target of volumes.filter(({ isConversion }) => isConversion)) {
        await this.#mount(attempt, target);
        await this.#carry(target, true, signal);
      }
      await attempt.write(() => this.#changed({ phase: 'swapping', problem: '' }));
      return;
    }
    const swapped: Swapped[] = [];
    for (const target of volumes) swapped.push(await this.#swapOne(target, signal));
    await attempt.write(() => {
      const { replacement, actions } = resultOf(store, this.#stored, swapped, clock.now());
      return [...this.#changed(replacement), ...actions];
    });
  }

  fail(error: unknown, isFinal: boolean): StoreAction[] {
    const problem = messageOf(error).slice(0, MAX_TEXT);
    return isFinal && isCancellablePhase(this.#stored.phase)
      ? this.#changed(failedReplacement(this.#stored, problem))
      : this.#withProblem(problem);
  }

  async discard(signal: AbortSignal): Promise<void> {
    const { phase, volumes = [] } = this.#find() ?? {};
    for (const { nodeId, volume, spec } of phase === 'failed' ? volumes : [])
      if (spec === undefined)
        await this.#deps.copier.discard({ nodeId, volume, copyId: this.#id }, signal);
  }

  /** Creates the replicated volume for a target's new content. */
  async #stage(
    attempt: Attempt,
    at: number,
    target: ReplacedVolume,
    spec: VolumeSpec,
  ): Promise<void> {
    const { store, random, replacer } = this.#deps;
    const usedBytes =
      target.backup !== '' && spec.requiredBytes === 0
        ? await attempt.withProgress(
            (readBytes) => this.#changed({ readBytes, problem: '' }),
            (onProgress) => replacer.measure(target.backup, onProgress, attempt.signal),
          )
        : ((await this.#localSource(target, attempt.signal))?.usedBytes ?? 0);
    await attempt.write(() => {
      const { volumes } = this.#stored;
      if (volumes[at]?.stagedId !== '') return [];
      const staged = stagedVolume(
        store,
        target,
        { replacementId: this.#id, spec, usedBytes },
        random,
      );
      return [
        ...this.#changed({
          readBytes: 0,
          volumes: volumes.with(at, { ...target, stagedId: staged.id }),
        }),
        createAction('volume', staged),
      ];
    });
  }

  async #fill(attempt: Attempt, at: number, target: ReplacedVolume): Promise<void> {
    const { signal } = attempt;
    await this.#mount(attempt, target);
    await this.#requireUnused(target, signal);
    const added =
      involvesReplication({ volumes: [target] }) && target.backup === ''
        ? await this.#carry(target, !target.isConversion, signal).then(() => [])
        : await attempt.withProgress(
            (readBytes) => this.#changed({ readBytes, problem: '' }),
            (onProgress) => this.#deps.replacer.fill(target, this.#id, onProgress, signal),
          );
    await attempt.write(() => {
      const { volumes, warnings } = this.#stored;
      return this.#changed({
        problem: '',
        readBytes: 0,
        volumes: volumes.with(at, { ...target, isFilled: true }),
        warnings: [...warnings, ...added.map((text) => text.slice(0, MAX_TEXT))].slice(
          0,
          MAX_WARNINGS,
        ),
      });
    });
  }

  /** Returns the local volume that is copied into a replicated one, or undefined if there is no data to copy. */
  async #localSource(
    target: ReplacedVolume,
    signal: AbortSignal,
  ): Promise<VolumeFacts | undefined> {
    const { store, copier } = this.#deps;
    const { volume, fromVolume, nodeId, nodeName, isConversion } = target;
    if (!isConversion && fromVolume === '') return undefined;
    const facts = await copier.inspect(nodeId, fromVolume || volume, signal);
    if (!isConversion) {
      if (facts.isPresent) return facts;
      throw new TransferError(`${nodeName} has no volume ${fromVolume}`);
    }
    const records = store.byKey('location', 'volume', volume).filter((one) => one.nodeId !== '');
    const elsewhere = records.find((one) => one.nodeId !== nodeId);
    if (elsewhere !== undefined)
      throw new TransferError(
        `a task has used volume ${volume} on ${elsewhere.nodeName}: try again`,
      );
    return (records[0] ? hasData(records[0], facts) : facts.isPresent) ? facts : undefined;
  }

  async #carry(target: ReplacedVolume, isFinal: boolean, signal: AbortSignal): Promise<void> {
    if (target.spec === undefined || (await this.#localSource(target, signal)) !== undefined)
      await this.#deps.replacer.carry(target, this.#id, isFinal, signal);
  }

  /** Claims the replicated volume that a target's node has to read or write, and waits until it is mounted. */
  async #mount(attempt: Attempt, target: ReplacedVolume): Promise<void> {
    const { store, clock } = this.#deps;
    const volumeId = mountedFor(store, target);
    if (volumeId === undefined) return;
    for (
      const endMs = clock.monotonicMs() + SLOW_MOUNT_MS;
      ;
      await sleep(clock, POLL_MS, attempt.signal)
    ) {
      await attempt.write(() => mountingOf(store, volumeId, target).actions ?? []);
      const { waiting } = mountingOf(store, volumeId, target);
      if (waiting === undefined) return;
      if (clock.monotonicMs() > endMs) throw new Error(waiting);
    }
  }

  async #swapOne(target: ReplacedVolume, signal: AbortSignal): Promise<Swapped> {
    const { store, replacer } = this.#deps;
    const { spec, stagedId, nodeName } = target;
    if (spec !== undefined && store.get('volume', stagedId)?.pendingDelete !== false)
      return { target, lost: 'its new content was removed' };
    // The other copy of a replicated volume has the new content too.
    if (store.get('node', target.nodeId) === undefined)
      return spec
        ? { target, wasEmpty: target.isConversion }
        : { target, lost: `${nodeName} was removed` };
    if (!isSwappedOnNode(target)) return { target };
    const result = await (spec
      ? replacer.setAside(target, signal)
      : replacer.swap(target, this.#id, signal));
    return result === 'missing'
      ? { target, lost: `${nodeName} has lost the new content` }
      : { target, wasEmpty: result === 'was-empty' };
  }

  /** Throws if something would keep the node from swapping the volume after its tasks have stopped. */
  async #requireUnused(
    { volume, nodeId, nodeName }: ReplacedVolume,
    signal: AbortSignal,
  ): Promise<void> {
    const facts = await this.#deps.copier.inspect(nodeId, volume, signal);
    const names = facts.runningContainers.flatMap(({ name, taskId }) => (taskId ? [] : name));
    if (!facts.isPlain)
      throw new TransferError(`volume ${volume} on ${nodeName} is backed by a device or a plugin`);
    if (names.length > 0)
      throw new TransferError(
        `volume ${volume} on ${nodeName} is in use by ${names.join(', ')}: stop these containers first`,
      );
  }

  #withProblem(text: string): StoreAction[] {
    const problem = text.slice(0, MAX_TEXT);
    return problem === this.#stored.problem ? [] : this.#changed({ problem });
  }

  #changed(change: Partial<VolumeReplacement>): StoreAction[] {
    const cluster = this.#deps.store.cluster();
    return cluster ? replacementActions(cluster, [{ ...this.#stored, ...change }]) : [];
  }

  #find(): VolumeReplacement | undefined {
    return this.#deps.store.cluster()?.volumeReplacements.find(({ id }) => id === this.#id);
  }

  get #stored(): VolumeReplacement {
    const stored = this.#find();
    if (stored === undefined) throw new Error('the replacement has ended');
    return stored;
  }
}

/** Reports whether a local volume loses its name. The name of a replicated volume changes only in the store. */
function isSwappedOnNode({ spec, isConversion }: ReplacedVolume): boolean {
  return isConversion === (spec !== undefined);
}
