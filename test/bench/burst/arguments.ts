import { parseArgs } from 'node:util';
import { systemsOf } from '../compare/systems.ts';
import { hpaPlatform } from './hpa/platform.ts';
import type { Platform } from './platform.ts';
import { SCENARIOS, type Scenario } from './scenarios.ts';
import { shoalPlatform } from './shoal.ts';

/** The argument that selects this checkout. */
const OWN = 'this';
/** The argument that selects Kubernetes' HPA, with its default period and with one of 1 s. */
const HPA = 'hpa';

export type Options = Readonly<{
  platforms: readonly Platform[];
  scenarios: readonly Scenario[];
  runs: number;
  parallel: number;
  /** Share of the machine's CPU time that the schedule plans to use. */
  cpuShare: number;
  hasTimeline: boolean;
}>;

export function readArguments(): Options {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      release: { type: 'string' },
      only: { type: 'string' },
      runs: { type: 'string', default: '1' },
      parallel: { type: 'string', default: '16' },
      cpu: { type: 'string', default: '70' },
      seconds: { type: 'string' },
      replicas: { type: 'string' },
      hosts: { type: 'string', default: '3' },
      twin: { type: 'boolean', default: false },
      timeline: { type: 'boolean', default: false },
    },
  });
  const number = (
    flag: 'runs' | 'parallel' | 'cpu' | 'seconds' | 'replicas' | 'hosts',
    min = 1,
  ) => {
    const text = values[flag] ?? '';
    if (/^\d{1,4}$/.test(text) && Number(text) >= min) return Number(text);
    throw new Error(`--${flag} takes a whole number from ${min} to 9999, not "${text}"`);
  };
  const seconds = values.seconds === undefined ? undefined : number('seconds', 15);
  const fixed = values.replicas === undefined ? undefined : number('replicas');
  const chosen = new Set(values.only?.split(',').flatMap(scenariosNamed) ?? SCENARIOS);
  const scenarios = [...chosen].map((scenario) => ({
    ...scenario,
    ...(seconds && { during: { ...scenario.during, seconds } }),
    ...(values.twin && { hasTwin: true }),
    ...(fixed && { replicas: fixed, min: fixed, max: fixed }),
  }));
  const names = [...positionals, ...(values.release === undefined ? [] : [values.release])];
  return {
    scenarios,
    runs: number('runs'),
    parallel: number('parallel'),
    cpuShare: number('cpu') / 100,
    hasTimeline: values.timeline,
    platforms: platformsNamed(names.length === 0 ? [OWN] : names, number('hosts')),
  };
}

/** Returns the scenario with this name, or else all whose names start with it. */
function scenariosNamed(prefix: string): Scenario[] {
  const exact = SCENARIOS.filter(({ name }) => name === prefix);
  const found = exact.length > 0 ? exact : SCENARIOS.filter(({ name }) => name.startsWith(prefix));
  if (found.length > 0) return found;
  const names = SCENARIOS.map(({ name }) => name).join(', ');
  throw new Error(`unknown scenario "${prefix}": choose from ${names}`);
}

function platformsNamed(names: readonly string[], hosts: number): Platform[] {
  if (names.includes('swarm')) throw new Error('Swarm has no autoscaler: name a commit instead');
  const commits = [...new Set(names)].filter((name) => name !== OWN && name !== HPA);
  const systems = systemsOf(commits).slice(names.includes(OWN) ? 0 : 1);
  const baseline = systems.findLast(({ kind }) => kind === 'commit');
  return [
    ...systems.map((system) => shoalPlatform(system, hosts, system === baseline)),
    ...(names.includes(HPA) ? [hpaPlatform(), hpaPlatform(1)] : []),
  ];
}
