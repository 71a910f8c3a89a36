// Computes the changes of services that result from an edit. The base is the file before the edit, not the running
// services, so a setting that the user did not edit keeps its current value.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { sameValue } from '../../model/equal.ts';
import { type MeaningOf, meaningOfSpec, withMeaning } from '../compose/meaning.ts';
import type { Stack } from '../compose/stack.ts';
import { type Step, stepsBetween } from '../steps/steps.ts';
import type { Deployed } from './deployed.ts';
import { mergedEdit } from './merge-edit.ts';

export type ServiceSteps = Readonly<{
  steps: readonly Step[];
  /** The services of the stack after the steps. */
  specs: readonly ServiceSpecJson[];
  notes: readonly string[];
  errors: readonly string[];
}>;

/**
 * Returns the specs that the newest release has not applied, or from which a service has rolled back. Its files already
 * describe these specs, so an edit continues from them.
 */
export function pendingSpecs({ release, live }: Deployed): ServiceSpecJson[] {
  if (release === undefined || release.State === 'deployed') return [];
  return release.Services.flatMap(({ Name, Action, Spec }) => {
    if (Spec === undefined || Action === 'keep' || release.Modified.includes(Name)) return [];
    const current = live.find((spec) => spec.Name === Name);
    return current && sameValue(withRestartsOf(current, Spec), current) ? [] : Spec;
  });
}

/** Returns `spec` with the counter of forced restarts that `live` has. */
function withRestartsOf(live: ServiceSpecJson, spec: ServiceSpecJson): ServiceSpecJson {
  const { ForceUpdate } = live.TaskTemplate;
  return ForceUpdate === undefined
    ? spec
    : { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate } };
}

export function serviceSteps(
  deployed: Deployed,
  pending: readonly ServiceSpecJson[],
  [before, after]: readonly [Stack | undefined, Stack],
  meaningOf: MeaningOf,
): ServiceSteps {
  const { stack, live, networks } = deployed;
  // A name such as `host` also belongs to a network of the node, so only the attached networks identify an ID.
  const attached = [...live, ...pending].flatMap(({ TaskTemplate }) => TaskTemplate.Networks ?? []);
  const ids = new Map(attached.map(({ Target = '' }) => [networks.get(Target) ?? Target, Target]));
  const existing = new Set(networks.values());
  const wanted = withNetworkIds(after, ids);
  const edited = stepsBetween(before && withNetworkIds(before, ids), wanted, existing, mergedEdit);
  // A version from which a service has rolled back is deployed again only with an edit of that service.
  const unedited = pending
    .filter(({ Name }) => !deployed.release?.RolledBack?.includes(Name))
    .filter(({ Name }) => wanted.services.some((spec) => spec.Name === Name))
    .filter(
      ({ Name }) => !edited.some(({ kind, name }) => name === Name && kind !== 'create-network'),
    )
    .map(
      ({ Name }): Step => ({ kind: 'update', name: Name, replaces: false, change: (spec) => spec }),
    );
  const specs = new Map(live.map((spec) => [spec.Name, spec]));
  const [notes, errors]: [string[], string[]] = [[], []];
  const create = (spec: ServiceSpecJson): Step => {
    specs.set(spec.Name, spec);
    return { kind: 'create', name: spec.Name, spec };
  };
  const fromFile = (name: string) =>
    wanted.services
      .filter(({ Name }) => Name === name)
      .map((spec) => create(withMeaning(spec, meaningOf(name.slice(stack.length + 1)))));
  const steps = [...edited, ...unedited].flatMap((step): Step[] => {
    const { name } = step;
    const current = live.find(({ Name }) => Name === name);
    if (step.kind === 'remove') return specs.delete(name) ? [step] : [];
    if (step.kind === 'create') {
      if (current === undefined) return fromFile(name);
      errors.push(`service ${name} already exists outside of these files: use another name`);
      return [];
    }
    if (step.kind !== 'update') return [step];
    const start = pending.find(({ Name }) => Name === name);
    if (current === undefined) {
      if (start !== undefined) return [create(step.change(start))];
      notes.push(`${name} was removed, and is created again because you have edited it`);
      return fromFile(name);
    }
    const edited = (spec: ServiceSpecJson) =>
      step.change(start ? withRestartsOf(spec, start) : spec);
    if (sameValue(edited(current), current)) return [];
    // A service that Docker's client or an early release has deployed lacks the label.
    const change = (spec: ServiceSpecJson) => {
      const result = edited(spec);
      return withMeaning(result, meaningOfSpec(result));
    };
    const next = change(current);
    specs.set(name, next);
    const replaces = step.replaces || !sameValue(next.TaskTemplate, current.TaskTemplate);
    return [{ ...step, replaces, change }];
  });
  return { steps, specs: [...specs.values()], notes, errors };
}

/** Refers to networks by their IDs, as running services do. */
function withNetworkIds(stack: Stack, ids: ReadonlyMap<string, string>): Stack {
  const services = stack.services.map((spec) => {
    const Networks = spec.TaskTemplate.Networks?.map((each) => ({
      ...each,
      Target: ids.get(each.Target ?? '') ?? each.Target ?? '',
    }));
    return Networks ? { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } } : spec;
  });
  return { ...stack, services };
}
