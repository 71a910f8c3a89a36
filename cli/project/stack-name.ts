import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { meaningOfSpec } from '../../shared/project/compose/meaning.ts';
import type { Finding } from '../../shared/project/plan/findings.ts';
import type { Engine } from '../engine/io/engine.ts';
import { warn } from '../output/io/output.ts';
import type { ProjectNames } from './io/locate.ts';

/** Returns the services of a stack. */
export type ServicesOf = (stack: string) => Promise<readonly ServiceJson[]>;

export function servicesIn(engine: Pick<Engine, 'get'>): ServicesOf {
  return (stack) => engine.get('/services', { label: [`${STACK_LABEL}=${stack}`] });
}

/**
 * Returns the name of a stack for which the command line has none. The Swarm meaning ignores `COMPOSE_PROJECT_NAME`, so
 * the project may already run under another name. A second stack would start with empty volumes. `how` tells
 * the user how to pass a name instead.
 */
export async function defaultStack(
  servicesOf: ServicesOf,
  { name, fileName }: ProjectNames,
  how = 'as an argument',
): Promise<string> {
  if (name === fileName) return name;
  const [named, older] = await Promise.all([servicesOf(name), servicesOf(fileName)]);
  const conflict = `COMPOSE_PROJECT_NAME is "${name}", but the project may already run as the stack "${fileName}"`;
  if (older.some(({ Spec }) => meaningOfSpec(Spec) === 'swarm')) {
    warn(`${conflict}: using "${fileName}". Pass the stack name ${how} to choose one`);
    return fileName;
  }
  if (older.length > 0 && named.length === 0)
    throw new Error(`${conflict}: pass the stack name ${how}`);
  return name;
}

/** Returns a finding for each stack as which a project runs without an environment. `stack` is about to be created. */
export async function formerStackFindings(
  servicesOf: ServicesOf,
  { environment }: ProjectNames,
  stack: string,
): Promise<Finding[]> {
  if (environment === undefined) return [];
  const findings: Finding[] = [];
  for (const other of environment.formerStacks())
    if ((await servicesOf(other)).length > 0)
      findings.push({
        code: 'project-runs-elsewhere',
        environment: environment.name,
        stack,
        other,
      });
  return findings;
}
