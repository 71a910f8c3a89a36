import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { withForceUpdate } from '../../model/service/restart.ts';
import type { Facts } from '../plan/facts.ts';
import type { Finding } from '../plan/findings.ts';
import { factsOfJson, type SpecChange, specTransition } from '../plan/json-facts.ts';
import { planChanges } from '../plan/plan.ts';
import { blockersOf } from '../plan/questions.ts';
import { withAnonymousVolumes } from '../plan/written-files.ts';
import { type FactReader, readContainerFacts, readStorageStates } from './read-facts.ts';

/** Returns the plan of an edit or a rollback with its facts. If the managers have reported none, the client reads what it can. */
export async function readPlan(
  api: FactReader,
  { before, after, networks, reported, keepsData }: SpecChange,
): Promise<Readonly<{ findings: readonly Finding[]; facts: Facts }>> {
  const transition = specTransition(before, after, networks);
  const [ofContainers, ofCluster] = await Promise.all([
    readContainerFacts(api, transition),
    reported
      ? factsOfJson(reported, networks)
      : readStorageStates(api, transition, {}).then((storage) => ({ storage })),
  ]);
  const facts = { ...ofContainers, ...ofCluster, keepsData };
  return { findings: planChanges(transition, facts), facts };
}

/** Returns the plan of a change to single services. Unlike a deployment, such a change gives no anonymous volume a name. */
export async function readServicePlan(api: FactReader, change: SpecChange): Promise<Finding[]> {
  const { findings, facts } = await readPlan(api, change);
  const transition = specTransition(change.before, change.after, change.networks);
  return withAnonymousVolumes(findings, transition, facts);
}

/** Returns what a change to single services deletes or exposes, with the checks that have no result. By default, the change is a restart. */
export async function readLosses(
  api: FactReader,
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[] = before.map(withForceUpdate),
): Promise<Finding[]> {
  const findings = await readServicePlan(api, { before, after, networks: new Map() });
  const blockers = blockersOf(findings);
  return findings.filter((one) => blockers.includes(one) || one.code === 'unchecked');
}
