// Computes the plan for a change of replica counts, for the CLI and the dashboard.
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import type { Facts, Transition } from '../plan/facts.ts';
import type { Finding } from '../plan/findings.ts';
import { factsOfJson } from '../plan/json-facts.ts';
import { viewOfJson } from '../plan/json-view.ts';
import { planChanges, storageInQuestion } from '../plan/plan.ts';
import { replacedServices, withAnonymousVolumes } from '../plan/written-files.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { checkRelease } from '../steps/release.ts';
import type { Step } from '../steps/steps.ts';
import { readContainerFacts } from './read-facts.ts';

/** A running service, and the mode with its new count. */
export type Scaling = Readonly<{ spec: ServiceSpecJson; mode: ServiceSpecJson['Mode'] }>;

export function scalingFindings(scalings: readonly Scaling[], facts: Facts): Finding[] {
  const transition = transitionOf(scalings);
  // The dashboard uses the facts of zero replicas for every count.
  const stopped = replacedServices(transition).map(({ name }) => name);
  const unchecked = (facts.unchecked ?? []).filter(({ service }) => stopped.includes(service));
  const findings = planChanges(transition, { ...facts, unchecked });
  return withAnonymousVolumes(findings, transition, facts);
}

/** Reads which volumes hold data, and what the tasks of a service that is scaled to zero have written. */
export async function scalingFacts(api: ClusterApi, scalings: readonly Scaling[]): Promise<Facts> {
  const [ofContainers, ofStorage] = await Promise.all([
    readContainerFacts(api, transitionOf(scalings)),
    storageFacts(api, scalings),
  ]);
  return { ...ofContainers, ...ofStorage };
}

/** Sends no request unless the plan names a volume of a stack's service. */
async function storageFacts(api: ClusterApi, scalings: readonly Scaling[]): Promise<Facts> {
  const stackOf = ({ spec }: Scaling) => spec.Labels?.[STACK_LABEL] ?? '';
  const open = scalings.filter(
    (one) => stackOf(one) !== '' && storageInQuestion(transitionOf([one])).length > 0,
  );
  if (open.length === 0) return {};
  const checks = [...Map.groupBy(open, stackOf)].map(([stack, own]) => {
    const steps = own.map(
      ({ spec, mode }): Step => ({
        kind: 'update',
        name: spec.Name,
        replaces: false,
        change: (live) => ({ ...live, Mode: mode }),
      }),
    );
    const plan = { allowDestructive: false, ownVolumes: [] };
    return checkRelease(api, stack, { steps, services: [], plan });
  });
  const found = (await Promise.all(checks)).map(({ facts }) => factsOfJson(facts, new Map()));
  return {
    storage: new Map(found.flatMap(({ storage = [] }) => [...storage])),
    volumeCopies: found.flatMap(({ volumeCopies = [] }) => volumeCopies),
  };
}

function transitionOf(scalings: readonly Scaling[]): Transition {
  return {
    before: scalings.map(({ spec }) => viewOfJson(spec)),
    after: scalings.map(({ spec, mode }) => viewOfJson({ ...spec, Mode: mode })),
  };
}
