import { type Cluster, type Service, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  ChangeRecoveryRequest,
  NodeReplacement,
  Recovery,
} from '../../../../shared/gen/shoal/v1/recovery.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { isReplicated } from '../../../model/volumes/claims.ts';
import { newReplication } from '../../../scheduling/volumes/replicated/admission.ts';
import { createAction, removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import {
  checkReplacements,
  labelActions,
  recordActions,
  replacementsOf,
  serviceActions,
} from '../../recovery/replace-nodes.ts';
import type { ControlDeps } from '../deps.ts';
import { removeNode } from '../nodes/nodes.ts';

const MAX_TEXT = 500;
const MAX_MARKS = 20_000;

/** Performs one step of a disaster recovery. Repeating a step has no further effect. */
export async function changeRecovery(
  deps: ControlDeps,
  request: ChangeRecoveryRequest,
  signal?: AbortSignal,
): Promise<void> {
  const write = (actionsOf: () => readonly StoreAction[]) =>
    contendedWrite(deps, signal, async () => {
      const actions = actionsOf();
      if (actions.length > 0) await deps.writer.write(actions, signal);
    });
  if (request.action !== 'replace-nodes') return write(() => actionsOf(deps, request));

  const { store } = deps;
  await write(() => chooseReplacements(store, request.replacements));
  const pairs = recoveryOf(store).recovery.replacements;
  const replacements = replacementsOf(store, pairs);
  for (const one of replacements) await write(() => labelActions(store, one));
  for (const { id } of [...store.all('location')])
    await write(() => recordActions(store, store.get('location', id), pairs));
  for (const { id } of [...store.all('service')])
    await write(() => serviceActions(store, store.get('service', id), replacements));
  // The lost nodes are removed last, because the steps above read their names and labels.
  for (const { lostId } of pairs) {
    if (store.get('node', lostId) !== undefined)
      await contendedWrite(deps, signal, () => removeNode(deps, lostId, true, signal));
  }
}

function actionsOf(
  deps: ControlDeps,
  { action, name, reason }: ChangeRecoveryRequest,
): StoreAction[] {
  const { store } = deps;
  if (action === 'release') {
    const service = find(store, 'service', name);
    // A restore without a recovery holds services without a reason, and replaces no nodes.
    if (!service.hold?.reason) return holdActions(service, undefined);
  }
  const { recovery } = recoveryOf(store);
  if (recovery.replacements.length === 0)
    throw precondition('the new nodes have not replaced the lost ones yet');
  switch (action) {
    case 'mark':
      return markActions(store, name);
    case 'recreate-volume':
      return recreateVolume(deps, name);
    case 'explain':
    case 'release':
      return holdActions(find(store, 'service', name), action === 'explain' ? reason : undefined);
    case 'finish': {
      const held = [...store.all('service')].find(({ hold }) => hold !== undefined);
      if (held !== undefined) throw precondition(`service ${held.spec?.name} is still held`);
      return [recoveryAction(store, { isFinished: true, replacements: [], marks: [] })];
    }
    default:
      throw invalid(`unknown action ${JSON.stringify(action)}`);
  }
}

function recoveryOf(view: ReadView): Readonly<{ cluster: Cluster; recovery: Recovery }> {
  const cluster = view.cluster();
  if (cluster?.recovery === undefined || cluster.recovery.isFinished)
    throw precondition('no recovery is in progress');
  return { cluster, recovery: cluster.recovery };
}

function recoveryAction(view: ReadView, change: Partial<Recovery>): StoreAction {
  const { cluster, recovery } = recoveryOf(view);
  return updateAction('cluster', { ...cluster, recovery: { ...recovery, ...change } });
}

/** The first choice stays, because volumes can already have been restored on its nodes. */
function chooseReplacements(view: ReadView, replacements: NodeReplacement[]): StoreAction[] {
  if (recoveryOf(view).recovery.replacements.length > 0) return [];
  checkReplacements(view, replacements);
  return [recoveryAction(view, { replacements })];
}

function markActions(view: ReadView, mark: string): StoreAction[] {
  const { marks } = recoveryOf(view).recovery;
  if (marks.includes(mark)) return [];
  if (mark === '' || mark.length > MAX_TEXT)
    throw invalid(`a mark must have 1 to ${MAX_TEXT} characters`);
  if (marks.length >= MAX_MARKS) throw precondition(`a recovery can have ${MAX_MARKS} marks`);
  return [recoveryAction(view, { marks: [...marks, mark] })];
}

/** Releases the service if `reason` is undefined. */
function holdActions(service: Service, reason: string | undefined): StoreAction[] {
  const { hold } = service;
  if (hold === undefined || hold.reason === reason) return [];
  if (!hold.hasNewNodes) throw precondition('the replacement of the nodes has not finished');
  const next = reason === undefined ? undefined : { ...hold, reason: reason.slice(0, MAX_TEXT) };
  return [updateAction('service', { ...service, hold: next })];
}

/** Forgets a volume without calling its driver, and creates an empty one with the same spec. */
function recreateVolume({ store, random }: ControlDeps, name: string): StoreAction[] {
  const marking = markActions(store, `recreated ${name}`);
  const lost = find(store, 'volume', name);
  if (marking.length === 0 || lost.spec === undefined) return [];
  const claims = store.byKey('claim', 'volume', lost.id);
  const holders = [...claims.map(({ nodeId }) => nodeId), ...(lost.replication?.copies ?? [])];
  if (holders.some((id) => store.get('node', id) !== undefined))
    throw precondition(`cannot create volume ${name} again: a node of the cluster uses it`);
  const spec = { ...lost.spec, source: undefined };
  const replication = isReplicated(lost) ? newReplication(store, spec, random) : undefined;
  return [
    ...marking,
    ...claims.map(({ id }) => removeAction('claim', id)),
    removeAction('volume', lost.id, lost.meta?.version),
    createAction('volume', Volume.fromPartial({ id: newId(random), spec, replication })),
  ];
}
