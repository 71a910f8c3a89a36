// Checks that the nodes and the data of an earlier spec are still there, before a rollback stops anything.

import {
  type Node,
  NodeAvailability,
  Service,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../shared/model/service/constraint.ts';
import { isBoundTo } from '../../../shared/model/volume/copy-records.ts';
import { keptMountsOf, withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { replacesTasks } from '../../model/services/spec-change.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { slotCount, slotVolumes } from '../../model/volumes/locations/slot-volumes.ts';
import { unrestoredMount } from '../../safety/unrestored.ts';
import { handoversOf, undeclaredSharing, unreachableWriter } from '../../safety/writers.ts';
import type { ReadView } from '../../store/types.ts';
import { secondServerRefusals } from './data-checks.ts';
import { type Entry, type Refusal, refusalOf, transitionsOf } from './plan.ts';
import { type FoundSources, localSources, regainedSources } from './sources.ts';

export type ReturnRules = Readonly<{
  found: FoundSources;
  /** Returns a service's spec in the state to which the stack returns. */
  earlierOf: (name: string) => ServiceSpec | undefined;
  allowsEmpty: boolean;
  /** The sources to which the rollback copies the current data, so that they need not exist. */
  filled?: readonly string[];
  /** An undo cannot be repeated, so it waits for a node that is down, and assumes that a silent node has its data. */
  isUndo: boolean;
}>;

const OVERRIDE = 'roll back with --allow-empty-volumes to start without the data';

/** Returns the changes of a rollback that would stop a service permanently, or start it on the wrong data. */
export function returnRefusals(
  view: ReadView,
  entries: readonly Entry[],
  rules: ReturnRules,
): Refusal[] {
  const transitions = transitionsOf(entries);
  const ranOnce = new Map(entries.map((one) => [one.name, one.runsOnce ? one.spec : undefined]));
  const shared = undeclaredSharing(
    transitions,
    (name) => ranOnce.get(name) ?? rules.earlierOf(name),
  );
  const takers = new Set(handoversOf(transitions).map(({ to }) => to));
  const refusals = entries.flatMap((entry, index) => {
    const { name, action, live, spec } = entry;
    const taker = transitions[index];
    if (action === 'keep' || spec === undefined || slotCount(spec) === 0 || !taker) return [];
    const sharing = shared.find(({ to }) => to === name);
    const nodes = usableNodes(view, spec.task?.placement?.constraints ?? []);
    const stopsTasks = live?.spec
      ? replacesTasks(live.spec, spec) && view.taskCounts(live.id, undefined).running > 0
      : takers.has(name) && !rules.isUndo;
    // A kept mount can take the place of a volume that the spec names.
    const mounted = localSources({
      ...spec,
      task: withKeptMounts(spec.task, live && keptMountsOf(live)),
    });
    const reasons = [
      unrestoredMount(view, spec, live),
      sharing &&
        `it would write to ${sharing.data} at the same time as ${sharing.from}: remove ${sharing.from} first`,
      rules.isUndo ? undefined : unreachableWriter(view, taker, transitions),
      stopsTasks && nodes.length === 0
        ? 'no node that meets its placement constraints is up and active: see "shoal node ls"'
        : undefined,
      ...regainedSources(live?.spec, spec)
        .filter((source) => !rules.filled?.includes(source) && mounted.includes(source))
        .map((source) => sourceProblem(view, spec, source, nodes, rules)),
    ];
    const reason = reasons.find((one) => one !== undefined);
    return reason === undefined ? [] : [refusalOf(entry, reason)];
  });
  return [...refusals, ...secondServerRefusals(view, entries, refusals)];
}

/** Returns the nodes that meet the constraints and accept tasks. */
export function usableNodes(view: ReadView, expressions: readonly string[]): Node[] {
  const constraints = parseConstraints(expressions);
  return [...view.all('node')].filter(
    (node) =>
      !isDown(node) &&
      node.spec?.availability === NodeAvailability.ACTIVE &&
      meetsConstraints(constraints, node),
  );
}

function sourceProblem(
  view: ReadView,
  spec: ServiceSpec,
  source: string,
  usable: readonly Node[],
  { found, allowsEmpty, isUndo }: ReturnRules,
): string | undefined {
  const subject = `${source.startsWith('/') ? 'the bind source' : 'volume'} ${source}`;
  const isOwn = isSlotVolume(spec, source);
  const records = isOwn ? view.byKey('location', 'volume', source) : [];
  const record = records.find((one) => isBoundTo(one, spec.name)) ?? records[0];
  // The operator has chosen to start without the data.
  if (record?.nodeId === '') return undefined;
  if (record !== undefined && isDown(view.get('node', record.nodeId))) {
    const canWait = isUndo && view.byName('service', spec.name) === undefined;
    return canWait
      ? undefined
      : `${subject} is on ${record.nodeName}, which is down or was removed: wait for the node, restore a backup with "shoal backup restore BACKUP --replace --node NODE", or start without the data with "shoal volume use ${source} --empty"`;
  }
  const nodeIds = (record ? [record.nodeId] : usable.map(({ id }) => id)).filter((id) =>
    found.has(id),
  );
  if (allowsEmpty || nodeIds.length === 0) return undefined;
  const inState = (...states: string[]) =>
    nodeIds.filter((id) => states.includes(found.get(id)?.[source] ?? 'unknown'));
  const names = (ids: readonly string[]) => ids.map((id) => hostnameOf(view, id)).join(', ');
  const [having, silent] = [inState('present', 'written'), inState('unknown')];
  if (having.length > 0) {
    return isOwn && inState('missing').length > 0
      ? `${subject} exists only on ${names(having)}: choose its node with "shoal volume use ${source} NODE", or ${OVERRIDE}`
      : undefined;
  }
  if (silent.length === 0)
    return `${subject} no longer exists where the service would run: restore it, or ${OVERRIDE}`;
  return isUndo
    ? undefined
    : `cannot determine whether ${subject} exists, because ${names(silent)} did not respond: try again, or ${OVERRIDE}`;
}

/** Reports whether a volume belongs to one slot, so that the managers record its node. */
function isSlotVolume(spec: ServiceSpec, volume: string): boolean {
  const service = { ...Service.create(), spec };
  for (let slot = slotCount(spec) ?? 0; slot > 0; slot--)
    if (slotVolumes(service, spec.task, slot).includes(volume)) return true;
  return false;
}
