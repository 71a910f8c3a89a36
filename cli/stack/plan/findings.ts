// Supplies the plan of `shared/project/plan` with the services and the facts of a deployment.

import type { PlanFactsJson } from '../../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { fileNameOf } from '../../../shared/project/edit/source.ts';
import type { Facts, Transition } from '../../../shared/project/plan/facts.ts';
import { byClass, type Finding } from '../../../shared/project/plan/findings.ts';
import { factsOfJson, specTransition } from '../../../shared/project/plan/json-facts.ts';
import { planChanges } from '../../../shared/project/plan/plan.ts';
import type { EarlySearches } from '../../../shared/project/preview/early-searches.ts';
import {
  readContainerFacts,
  readEarlierSpecs,
  readStorageStates,
} from '../../../shared/project/preview/read-facts.ts';
import { withResolvedMounts } from '../../../shared/project/resolve/replicated-mounts.ts';
import type { Step } from '../../../shared/project/steps/steps.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { ProjectFiles } from '../../project/io/read-project.ts';
import type { ComposeBuild } from '../load/builds.ts';
import { secretFileFindings } from './secret-files.ts';

/** The input of the plan that follows from the files and from the objects that a deployment reads anyway. */
export type PlanInput = Readonly<{
  transition: Transition;
  facts: Facts;
  /** The findings that do not follow from the services. */
  findings: readonly Finding[];
  /** The names of the networks by id. */
  networks: ReadonlyMap<string, string>;
  /** The Compose files and env files that were read. */
  files: readonly string[];
  /** The env files that have supplied the variables of the Compose files. */
  envFiles: readonly string[];
  /** The env files whose variables the stack has stored. */
  importedFiles: readonly string[];
  earlySearches?: EarlySearches | undefined;
}>;

type Deployment = Readonly<{
  stack: string;
  steps: readonly Step[];
  builds: readonly ComposeBuild[];
  planInput: PlanInput;
}>;

/** Returns the services before and after the steps. Both versions mount the `replicated` volumes as such, because a conversion keeps the data. */
export function transitionOf(
  live: readonly ServiceSpecJson[],
  steps: readonly Step[],
  networks: ReadonlyMap<string, string>,
  replicated: ReadonlySet<string>,
): Transition {
  const after = new Map(live.map((spec) => [spec.Name, spec]));
  for (const step of steps) {
    const spec = after.get(step.name);
    if (step.kind === 'create') after.set(step.name, step.spec);
    else if (step.kind === 'update' && spec) after.set(step.name, step.change(spec));
    else if (step.kind === 'remove') after.delete(step.name);
  }
  const resolved = (specs: Iterable<ServiceSpecJson>) =>
    Array.from(specs, (spec) => withResolvedMounts(spec, replicated));
  return specTransition(resolved(live), resolved(after.values()), networks);
}

export function filesOf(
  project: ProjectFiles,
): Pick<PlanInput, 'files' | 'envFiles' | 'importedFiles'> {
  const { directory, variablesFiles } = project.inputs;
  const names = (paths: readonly string[]) => paths.map((path) => fileNameOf(directory, path));
  return {
    files: names(project.filesRead()),
    envFiles: names(variablesFiles),
    importedFiles: project.stored.Imported,
  };
}

/**
 * Returns the findings of a deployment. The nodes search their files while the managers compute `ofManagers`. Without those
 * facts, the client reads what it can.
 */
export async function findingsOf(
  engine: Engine,
  deployment: Deployment,
  ofManagers: Promise<PlanFactsJson | undefined>,
  keepsData = false,
): Promise<Finding[]> {
  const { transition, networks, facts, envFiles, importedFiles } = deployment.planInput;
  const [reported, ofContainers, secretFiles] = await Promise.all([
    ofManagers,
    readContainerFacts(engine, transition, {
      early: deployment.planInput.earlySearches,
      leftOver: facts.leftOver ?? [],
    }),
    secretFileFindings(engine, deployment.stack, deployment.builds, transition),
  ]);
  const ofCluster = reported
    ? factsOfJson(reported, networks)
    : await readClusterFacts(engine, deployment);
  const findings = planChanges(transition, {
    ...facts,
    ...ofContainers,
    ...ofCluster,
    keepsData,
    envFiles: { before: reported?.EnvFiles, after: envFiles, imported: importedFiles },
  });
  return byClass([...deployment.planInput.findings, ...secretFiles, ...findings]);
}

async function readClusterFacts(
  engine: Engine,
  { stack, steps, planInput }: Deployment,
): Promise<Facts> {
  const hasHistory = steps.some(({ kind }) => kind === 'update');
  return {
    storage: await readStorageStates(engine, planInput.transition, planInput.facts),
    earlierSpecs: hasHistory ? await readEarlierSpecs(engine, stack, planInput.networks) : [],
  };
}
