import { ShoalError } from '../../../../shared/errors.ts';
import {
  CopyStart,
  type Service,
  type Task,
  type VolumeMove,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { findReason, stopReasonOf } from '../../../../shared/reasons/read.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { placementOf } from '../../../model/services/placement-labels.ts';
import { localVolumes } from '../../../model/volumes/local-volume.ts';
import { CopyDraft } from '../../../model/volumes/locations/records.ts';
import { VOLUME_HOLD_MS } from '../../../model/volumes/move-timeouts.ts';
import { grantOfSteps } from '../../../safety/grant.ts';
import { grantTransfer, runningUsers } from '../../../safety/transfer-stop.ts';
import { clientTransfer } from '../../../safety/transfers.ts';
import { updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';

type Deps = Pick<ControlDeps, 'store' | 'writer' | 'clock' | 'random'>;

const STEPS = ['hold', 'renew', 'place', 'release'] as const;
type Step = (typeof STEPS)[number];

export function isVolumeStep(value: string): value is Step {
  return (STEPS as readonly string[]).includes(value);
}

/**
 * Performs one step of a move in which the client copies the volume. That applies to volumes without a record.
 * - `hold` stops the tasks that use the volume and keeps their replacements pending.
 * - `renew` extends the hold while the copy is in progress.
 * - `place` schedules the replacements on the new node.
 * - `release` cancels the move, so that the replacements start on the old node.
 */
export async function stepVolumeMove(
  deps: Deps,
  reference: string,
  step: Step,
  wanted: VolumeMove | undefined,
  signal?: AbortSignal,
): Promise<string> {
  return await contendedWrite(deps, signal, () => tryStep(deps, reference, step, wanted, signal));
}

async function tryStep(
  { store, writer, clock, random }: Deps,
  reference: string,
  step: Step,
  wanted: VolumeMove | undefined,
  signal?: AbortSignal,
): Promise<string> {
  const service = find(store, 'service', reference);
  if (wanted === undefined) throw invalid('the request has no volume_move field');
  const move = { ...wanted, untilMs: clock.now() + VOLUME_HOLD_MS };
  const before = service.volumeMove;
  const isSame = before !== undefined && isSameMove(before, move);
  const name = service.spec?.name ?? '';
  if (step === 'release' && !isSame) return service.id;
  const records = store
    .byKey('location', 'volume', move.volume)
    .filter(({ nodeId }) => nodeId === move.fromNodeId);
  if (step === 'hold' && records.some((record) => record.move !== undefined)) {
    throw precondition(`volume ${move.volume} is already being moved`);
  }
  if (step === 'hold') checkHold(service, move);
  else if (!isSame) {
    throw precondition(
      `the temporary stop of service ${name} for moving volume ${move.volume} has expired: start the move again`,
    );
  }
  const volumeMove = step === 'hold' || step === 'renew' ? move : undefined;
  const tasks = [...store.tasksOfService(service.id)];
  // A replacement task that is created after the `place` step would start on the volume's old node.
  if (step === 'place' && tasks.some((task) => hasNoSuccessor(task, tasks, move))) {
    throw new ShoalError(
      'out-of-sequence',
      `replacement tasks for service ${name} have not been created yet`,
    );
  }
  const actions: StoreAction[] = [];
  if (step === 'hold') actions.push(...holdActions(store, service, move));
  else if (step === 'place') {
    const waiting = tasks.filter((task) => waitsFor(task, move));
    actions.push(
      ...waiting.map((task) => updateAction('task', { ...task, volumeNodeId: move.toNodeId })),
    );
    const to = { nodeId: move.toNodeId, copyId: newId(random), start: CopyStart.ADOPT };
    const draft = new CopyDraft(store);
    for (const record of records) draft.relocate(record, to, 'move');
    actions.push(...draft.actions);
  }
  await writer.write([...actions, updateAction('service', { ...service, volumeMove })], signal);
  return service.id;
}

function isSameMove(a: VolumeMove, b: VolumeMove): boolean {
  return a.volume === b.volume && a.fromNodeId === b.fromNodeId && a.toNodeId === b.toNodeId;
}

/** Throws unless the service's tasks can be stopped and restarted on another node with this volume. */
function checkHold({ spec, volumeMove }: Service, { volume }: VolumeMove): void {
  const name = spec?.name ?? '';
  const refuse = (why: string) =>
    precondition(`cannot move volume ${volume} of service ${name}: ${why}`);
  if (volumeMove !== undefined) {
    throw refuse(
      `volume ${volumeMove.volume} is already being moved: try again one minute after that move ends`,
    );
  }
  if (spec?.mode?.$case !== 'replicated') {
    throw refuse(
      'only tasks of replicated services can move to another node: remove the service first',
    );
  }
  if (spec.task?.restart?.condition === 'none') {
    throw refuse(
      'tasks are not restarted (--restart-condition none): scale the service to 0 first',
    );
  }
  if (placementOf(spec.labels)?.volume === 'ignore') {
    throw refuse(
      'the label shoal.place-volume lets tasks start without their volumes: remove the label',
    );
  }
  const others = localVolumes(spec.task).filter((other) => other !== volume);
  if (others.length > 0) {
    throw refuse(
      `the tasks also use ${others.join(', ')} on the same node: scale the service to 0, move each volume, and pin the service to the new node with a constraint`,
    );
  }
}

/** Returns the actions that stop the users of a volume. Throws if the budget refuses. */
function holdActions(view: ReadView, service: Service, move: VolumeMove): readonly StoreAction[] {
  const transfer = clientTransfer(view, service, move);
  const users = runningUsers(transfer);
  const exempt = move.allowDowntime ? users : [];
  const grant = grantTransfer(view, transfer, { cause: 'volume-move', exempt });
  const refusal =
    (move.allowDowntime ? undefined : grantOfSteps(view, users).refusal) ?? grant.refusal;
  if (refusal === undefined) return grant.actions ?? [];
  throw precondition(`cannot move volume ${move.volume}: ${reasonText(refusal)}`);
}

function hasNoSuccessor(task: Task, tasks: readonly Task[], move: VolumeMove): boolean {
  return (
    task.nodeId === move.fromNodeId &&
    findReason(stopReasonOf(task), 'volume-moving')?.volume === move.volume &&
    !tasks.some(({ slot, desiredState }) => slot === task.slot && isWanted(desiredState))
  );
}

function waitsFor({ nodeId, volumeNodeId, desiredState }: Task, move: VolumeMove): boolean {
  return nodeId === '' && volumeNodeId === move.fromNodeId && isWanted(desiredState);
}
