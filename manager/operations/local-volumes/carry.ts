// Copies the data of a release to the volumes that take its paths. The release decides when a switch is due.

import { messageOf } from '../../../shared/errors.ts';
import {
  CarryPhase,
  CopyStart,
  type DataCarry,
  type Release,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { Control } from '../../api/control/control.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { isRunning } from '../../model/services/releases.ts';
import { CopyDraft } from '../../model/volumes/locations/records.ts';
import { isActive, mounters } from '../../model/volumes/locations/volume-set.ts';
import type { Grant } from '../../safety/grant.ts';
import { grantTransfer } from '../../safety/transfer-stop.ts';
import { carryTransfer, type Transfer } from '../../safety/transfers.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { activeCarries, carryActions, carryDenial, setAsideText } from '../releases/carries.ts';
import { isOccupied, performStep } from '../releases/carry-client.ts';
import { sitesOf, storageAt } from '../releases/carry-sites.ts';
import { callerOfAuthor } from '../releases/changes.ts';
import type { SourceDeps } from '../releases/sources.ts';
import { type Attempt, type StoredDriver, TransferError } from './transfer.ts';

export type CarryDeps = LeaderDeps &
  Pick<SourceDeps, 'getFromNode'> &
  Readonly<{ control: Pick<Control, 'exclusively'> }>;

/** One carry of several cannot succeed. */
class CarryError extends TransferError {
  readonly carry: DataCarry;

  constructor(carry: DataCarry, why: string) {
    super(why);
    this.carry = carry;
  }
}

export class CarryDriver implements StoredDriver {
  readonly patienceMs: number;
  readonly exitTimeoutMs: number;
  readonly #deps: CarryDeps;
  readonly #first: Release;

  constructor(deps: CarryDeps, release: Release) {
    this.#deps = deps;
    this.#first = release;
    this.patienceMs = release.timeoutMs;
    this.exitTimeoutMs = release.timeoutMs;
  }

  get isOpen(): boolean {
    const release = this.#deps.store.get('release', this.#first.id);
    // A stack that was removed uses its numbers again.
    return (
      release !== undefined &&
      isRunning(release) &&
      release.carries[0]?.id === this.#first.carries[0]?.id
    );
  }

  read(): Transfer | undefined {
    const carries = this.isOpen ? this.#carries : [];
    return carries.length > 0 ? carryTransfer(this.#deps.store, this.#release, carries) : undefined;
  }

  /** The first passes of all carries precede the release's first change, so that most failures leave the stack as it was. */
  async prepare(attempt: Attempt): Promise<boolean> {
    const { signal } = attempt;
    const carries = this.#carries;
    if (carries[0]?.phase === CarryPhase.STAGED) return true;
    for (const carry of carries) await this.#perform('copy', carry, signal);
    const added: string[] = [];
    for (const carry of carries) {
      if (carry.setsAside && (await isOccupied(this.#deps, carry, signal).catch(() => true)))
        added.push(setAsideText(this.#deps.store, carry));
    }
    await attempt.write(() => {
      const release = { ...this.#release, warnings: [...this.#release.warnings, ...added] };
      return carryActions(release, carries, { phase: CarryPhase.STAGED });
    });
    return false;
  }

  grant(transfer: Transfer): Grant {
    const { store, liveness } = this.#deps;
    const grant = grantTransfer(store, transfer, { cause: 'update' }, liveness);
    if (grant.refusal !== undefined) return grant;
    // Rewriting the pending tasks fails an assignment that the scheduler has decided before the hold.
    const pending = this.#release.services
      .flatMap(({ serviceId }) => [...store.tasksOfService(serviceId)])
      .filter((task) => isActive(task) && !isOnNode(task) && transfer.covers(task));
    const actions = [
      ...this.#changed({ phase: CarryPhase.STOPPING, obstacle: undefined }),
      ...pending.map((task) => updateAction('task', task)),
    ];
    return { actions: [...actions, ...grant.actions] };
  }

  report(refusal: Reason | undefined): StoreAction[] {
    const obstacle = refusal && reasonText(refusal);
    return obstacle === this.#carries[0]?.obstacle ? [] : this.#changed({ obstacle });
  }

  async finish(attempt: Attempt): Promise<void> {
    const { store } = this.#deps;
    const carries = this.#carries;
    // The final pass replaces the target, which another command can have given to a task before the stop.
    for (const carry of carries) checkSites(store, this.#release, carry);
    for (const carry of carries) await this.#perform('finish', carry, attempt.signal);
    await attempt.write(() => {
      for (const carry of carries) checkSites(store, this.#release, carry);
      return [
        ...this.#changed({ phase: CarryPhase.DONE }),
        ...recordActions(store, carries, this.#deps.clock.now()),
      ];
    });
  }

  fail(error: unknown, isFinal: boolean): StoreAction[] {
    const failed = error instanceof CarryError ? [error.carry] : this.#carries.slice(0, 1);
    return isFinal ? carryActions(this.#release, failed, { failure: messageOf(error) }) : [];
  }

  lock(write: () => Promise<void>, signal: AbortSignal): Promise<void> {
    return this.#deps.control.exclusively(() => write(), signal);
  }

  async discard(signal: AbortSignal): Promise<void> {
    for (const carry of this.#first.carries) await this.#perform('discard', carry, signal);
  }

  async #perform(
    step: 'copy' | 'finish' | 'discard',
    carry: DataCarry,
    signal: AbortSignal,
  ): Promise<void> {
    // The task with an anonymous source can have changed since the plan.
    const author = callerOfAuthor(this.#release.author);
    const denial = step === 'discard' ? undefined : carryDenial(this.#deps.store, author, carry);
    const problem = denial ?? (await performStep(this.#deps, step, carry, signal));
    if (problem !== undefined) throw new CarryError(carry, problem);
  }

  #changed(change: Partial<DataCarry>): StoreAction[] {
    return carryActions(this.#release, this.#carries, change);
  }

  get #release(): Release {
    return this.#deps.store.get('release', this.#first.id) ?? this.#first;
  }

  get #carries(): DataCarry[] {
    return activeCarries(this.#release);
  }
}

/** Throws if the service has used other data since the release was planned, so that the copy is outdated. */
function checkSites(view: ReadView, { carries, services }: Release, carry: DataCarry): void {
  const { service: name = '', source, slot = 1 } = carry.from ?? {};
  const stored = view.byName('service', name);
  const service = stored?.spec && { ...stored, spec: { ...stored.spec, task: taskSpecOf(stored) } };
  const isApplied = services.some((one) => one.name === name && one.applied > 0);
  if (service?.spec && !isApplied && storageAt(service.spec, carry.path, slot).name !== source)
    throw new CarryError(carry, `another command has changed the mounts of ${name}: try again`);
  const sites = service ? sitesOf(view, service, carry.path) : [];
  const isCovered = sites
    .filter((site) => site.source === source)
    .every(({ nodeId }) =>
      carries.some((one) => one.nodeId === nodeId && one.from?.source === source),
    );
  if (!isCovered) throw new CarryError(carry, 'the data has moved to another node: try again');
}

/** Returns the writes that make each new copy the current one of the slots that have used its original. */
function recordActions(
  view: ReadView,
  carries: readonly DataCarry[],
  nowMs: number,
): StoreAction[] {
  const draft = new CopyDraft(view, nowMs);
  for (const { id: copyId, nodeId, from, to, owners } of carries) {
    if (to === undefined) continue;
    const { source: name, service, slot } = to;
    const services = [...new Set([service, ...owners])];
    const nodeIds = carries.flatMap((one) => (one.to?.source === name ? one.nodeId : []));
    const place = { nodeId, copyId, start: CopyStart.ADOPT };
    const others = draft.current(name).filter((one) => !nodeIds.includes(one.nodeId));
    const own =
      draft.on(name, nodeId) ??
      others.find((one) => nodeIds.length === 1 && mounters(view, one).length === 0);
    const copy = own ? draft.relocate(own, place, 'holds-nothing') : draft.create(name, place);
    for (const former of draft.formerOf(copy)) draft.apply(former, 'abandon');
    for (const other of others) if (other.id !== copy.id) draft.unbind(other, services);
    const slots = (draft.on(from?.source ?? '', nodeId)?.bindings ?? []).flatMap((one) =>
      one.service === from?.service && slot > 0 ? one.slot : [],
    );
    for (const user of services) draft.bind(copy, { service: user, slot });
    for (const one of slots) draft.bind(copy, { service, slot: one });
  }
  return draft.actions;
}
