// Rules for names and labels that the scheduler or the stack commands relate to other objects.
import { isInScope } from '../../../../shared/access/scope.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { CPU_SHARES, cpuSharesOf } from '../../../../shared/model/service/priority-labels.ts';
import { placementOf } from '../../../model/services/placement-labels.ts';
import { type Context, ownsService, type Restriction, setting } from './rules.ts';

/**
 * Restricts names that start with the prefix of another team's stack. A scope that is based on labels permits any name,
 * but that team's next deployment would adopt such an object.
 */
export function objectName(name: string, context: Context): Restriction[] {
  if (hasScopePrefix(context, name)) return [];
  const taken = [...foreignStacks(context)].find((each) => name.startsWith(`${each}_`));
  return taken === undefined ? [] : [setting('unscoped', `a name in the stack ${taken}`)];
}

/** The stack commands deploy, prune and remove the objects that have this label. */
export function stack(name: string, context: Context): Restriction[] {
  const { caller, spec } = context;
  const prefix = `${name}_`;
  if (spec.name.startsWith(prefix) && hasScopePrefix(context, spec.name)) return [];
  const isOwn =
    isInScope(caller.scope, { name: prefix, labels: spec.labels }) &&
    !foreignStacks(context).has(name);
  return isOwn ? [] : [setting('unscoped', `membership in the stack ${name}`)];
}

/** `shoal stack deploy` and the rotate commands mount a secret or config with this label in place of the named one. */
export function versionOf(name: string, context: Context): Restriction[] {
  const { view, kind, spec } = context;
  const first = kind === 'secret' ? view.byName('secret', name) : view.byName('config', name);
  const object = { kind, name, labels: (first?.spec ?? spec).labels };
  return [
    setting({ action: 'change', object }, `a label that marks the object as a version of ${name}`),
    ...objectName(name, context),
  ];
}

/** Services have priority 0 by default, so any higher priority preempts the tasks of other teams. */
export function preemption(_: string, { spec }: Context): Restriction[] {
  const { priority = 0, displaces } = placementOf(spec.labels) ?? {};
  if (priority <= 0) return [];
  return [setting('unscoped', `the priority ${priority}, which preempts other tasks`, displaces)];
}

/** A team can exceed the default weight about as far as a large reservation would. */
const MAX_OWN_CPU_SHARES = 8 * CPU_SHARES.default;

export function cpuWeight(_: string, { spec }: Context): Restriction[] {
  const shares = cpuSharesOf(spec.labels) ?? 0;
  if (shares <= MAX_OWN_CPU_SHARES) return [];
  return [setting('unscoped', `the CPU weight ${shares}, which is above ${MAX_OWN_CPU_SHARES}`)];
}

/** Anti-affinity is symmetric: the scheduler also keeps the named service away from this one. */
export function antiAffinity(_: string, context: Context): Restriction[] {
  const { view, spec } = context;
  const ownStack = spec.labels[STACK_LABEL];
  return (placementOf(spec.labels)?.apart ?? []).flatMap(({ service, subject }) => {
    const names = ownStack === undefined ? [service] : [`${ownStack}_${service}`, service];
    const existing = names.map((name) => view.byName('service', name)?.spec).find(Boolean);
    // A stack creates its services in any order, so the named service may not exist yet.
    const other = existing ?? { name: names[0] ?? '', labels: spec.labels };
    if (ownsService(context, other)) return [];
    return [setting('unscoped', `anti-affinity to the service ${other.name}`, subject)];
  });
}

/** A placement group is limited to its stack. Outside of stacks, it can contain the services of other teams. */
export function placementGroup(name: string, { spec }: Context): Restriction[] {
  if (STACK_LABEL in spec.labels) return [];
  return [setting('unscoped', `the placement group ${name} outside of a stack`)];
}

/** Outside of a stack, a member that is never ready would delay the updates of other teams' services. */
export function availabilityGroup(name: string, { spec }: Context): Restriction[] {
  if (spec.labels[STACK_LABEL]) return [];
  return [setting('unscoped', `the availability group ${name} outside of a stack`)];
}

/** Reports whether a name is in the caller's scope regardless of labels. */
export function hasScopePrefix({ caller }: Context, name: string): boolean {
  return isInScope(caller.scope, { name, labels: {} });
}

function foreignStacks(context: Context): Set<string> {
  const stacks = new Set<string>();
  for (const { spec } of context.view.all('service')) {
    const name = spec?.labels[STACK_LABEL];
    if (name !== undefined && !ownsService(context, spec)) stacks.add(name);
  }
  return stacks;
}
