import type { Facts } from '../plan/facts.ts';
import type { Finding } from '../plan/findings.ts';
import { factsOfJson, type SpecChange, specTransition } from '../plan/json-facts.ts';
import { planChanges } from '../plan/plan.ts';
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
