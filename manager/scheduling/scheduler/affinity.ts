import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { type Subject, subjectValue } from '../../../shared/model/service/constraint.ts';
import type { PlacementRules } from '../../model/services/placement-labels.ts';
import type { ReadView } from '../../store/types.ts';
import { type Filter, type NodeInfo, unmet } from './filter.ts';

/** An affinity (`near`) or anti-affinity (`apart`) between a group of pending tasks and the tasks of a service. */
export type AffinityRule = Readonly<{
  kind: 'near' | 'apart';
  /** Undefined if no service has this name yet. */
  serviceId: string | undefined;
  name: string;
  subject: Subject;
}>;

type Rules = Readonly<{
  rulesOf(serviceId: string): PlacementRules | undefined;
  rules(): Iterable<readonly [serviceId: string, rules: PlacementRules]>;
}>;

/**
 * Returns the affinity rules for a service. These are its own rules, plus the anti-affinity rules of other services
 * that name it. Otherwise, placing this service after the other service could violate the other service's rule.
 */
export function affinityRulesOf(view: ReadView, cluster: Rules, serviceId: string): AffinityRule[] {
  const found: AffinityRule[] = [];
  const own = cluster.rulesOf(serviceId);
  for (const kind of ['near', 'apart'] as const) {
    for (const { service: name, subject } of own?.[kind] ?? []) {
      const id = idOfNamed(view, serviceId, name);
      if (kind === 'near' || id !== undefined) found.push({ kind, serviceId: id, name, subject });
    }
  }
  for (const [id, { apart }] of cluster.rules()) {
    if (id === serviceId) continue;
    for (const { service, subject } of apart) {
      if (idOfNamed(view, id, service) !== serviceId) continue;
      const name = view.get('service', id)?.spec?.name ?? id;
      found.push({ kind: 'apart', serviceId: id, name, subject });
    }
  }
  return found;
}

/** Reports whether another service has to run near this one. */
export function hasFollowers(view: ReadView, cluster: Rules, serviceId: string): boolean {
  return [...cluster.rules()].some(
    ([id, { near }]) =>
      id !== serviceId && near.some(({ service }) => idOfNamed(view, id, service) === serviceId),
  );
}

/** Resolves a service name. Services in a stack refer to each other by their names in the Compose file. */
function idOfNamed(view: ReadView, requester: string, name: string): string | undefined {
  const stack = view.get('service', requester)?.spec?.labels[STACK_LABEL];
  const own = stack === undefined ? undefined : view.byName('service', `${stack}_${name}`);
  return (own ?? view.byName('service', name))?.id;
}

export function affinityFilter(
  rule: AffinityRule,
  ownId: string,
  seen: (serviceId: string) => Iterable<NodeInfo>,
): Filter {
  const { kind, serviceId = '', name, subject } = rule;
  const isOwn = serviceId === ownId;
  const countOn = ({ usage }: NodeInfo) => usage.tasksOfService.get(serviceId) ?? 0;
  const isOneNode = subject.kind === 'node.id';
  // Task counts by node label value. A rule that applies per node reads the count from the node's usage instead.
  const counts = new Map<string, number>();
  let total = 0;
  const add = (value: string, count: number) => {
    counts.set(value, (counts.get(value) ?? 0) + count);
    total += count;
  };
  if (!isOneNode || (isOwn && kind === 'near')) {
    for (const one of seen(serviceId)) {
      const count = countOn(one);
      if (count > 0) add(subjectValue(subject, one.node), count);
    }
  }
  const where = isOneNode ? 'on this node' : `in ${labelOf(subject)}`;
  const count = (one: NodeInfo) =>
    isOneNode ? countOn(one) : (counts.get(subjectValue(subject, one.node)) ?? 0);
  return {
    get key() {
      const occupied = isOneNode ? [] : [...counts.keys()].sort();
      return `affinity ${JSON.stringify([rule, isOwn && total === 0, occupied])}`;
    },
    isStatic: false,
    changes: isOwn,
    passes: (one) => {
      if (kind === 'apart') return count(one) === 0;
      // The first task of a service with an affinity to itself can go anywhere.
      return count(one) > 0 || (isOwn && total === 0);
    },
    explain: unmet(kind === 'near' ? 'affinity' : 'anti-affinity', name),
    detail: () => ({ code: 'affinity-unmet', service: name, where, isApart: kind !== 'near' }),
    ...(isOwn && { placed: (node) => add(subjectValue(subject, node), 1) }),
  };
}

function labelOf(subject: Subject): string {
  return 'label' in subject ? `${subject.kind}.${subject.label}` : subject.kind;
}
