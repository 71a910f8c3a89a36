// Plans runs side by side, so that they neither overload the machine nor start their tasks at the same time.
import { APPS, cpuLimitOf } from './apps.ts';
import { type Phase, rateOf, type Scenario, STATIC_FILES_PER_PAGE } from './scenarios.ts';

// These costs were measured on a machine with two cores.
/** CPU time of one request in the load generator, the proxy and the server together. */
const REQUEST_CPU_S = 0.0017;
/** Time that is reserved for deploying a scenario, and the cores that this uses. */
const DEPLOY = { seconds: 8, cores: 0.3 };
/** The same for removing a scenario. */
const REMOVE = { seconds: 6, cores: 0.3 };
/** The same for starting the tasks of a burst. No other burst begins during that time. */
const SCALE_UP = { seconds: 8, cores: 0.5 };

export type Job = Readonly<{ scenario: Scenario; capacity: number }>;
/** The seconds at which a run is deployed, begins its measured phase, and has been removed. */
export type Slot = Readonly<{ deployS: number; measureS: number; endS: number }>;
type Second = Readonly<{ cores: number; scalesUp: boolean }>;

/** Gives each job in turn the earliest slot within the limits. A job that exceeds `cores` runs alone. */
export function schedule<T extends Job>(
  jobs: readonly T[],
  limits: Readonly<{ cores: number; parallel: number }>,
): (T & Slot)[] {
  const planned: Second[][] = [];
  const fits = (own: Second, others: readonly Second[] = []) =>
    others.length === 0 ||
    (others.length < limits.parallel &&
      others.reduce((total, { cores }) => total + cores, own.cores) <= limits.cores &&
      !(own.scalesUp && others.some(({ scalesUp }) => scalesUp)));
  // Small jobs fill the gaps between large ones. A long job would delay the end if it started late.
  const profiles = jobs
    .map((job) => ({ job, profile: profileOf(job) }))
    .toSorted((a, b) => sizeOf(b.profile) - sizeOf(a.profile));
  return profiles.map(({ job, profile }) => {
    let deployS = 0;
    while (!profile.every((second, at) => fits(second, planned[deployS + at]))) deployS++;
    for (const [at, second] of profile.entries())
      planned[deployS + at] = [...(planned[deployS + at] ?? []), second];
    const measureS = deployS + deploySeconds(job.scenario) + job.scenario.before.seconds;
    return { ...job, deployS, measureS, endS: deployS + profile.length };
  });
}

function sizeOf(profile: readonly Second[]): number {
  return profile.length * Math.max(...profile.map(({ cores }) => cores));
}

function deploySeconds({ replicas, delayS }: Scenario): number {
  return DEPLOY.seconds + (replicas > 0 ? delayS : 0);
}

/** Returns the estimated cost of each second of a job. */
function profileOf({ scenario, capacity }: Job): Second[] {
  const { app, before, during, after, max = Infinity, kind, extras = [], hasTwin } = scenario;
  const repeat = (seconds: number, cores: number) =>
    new Array<Second>(seconds).fill({ cores, scalesUp: false });
  const secondsOf = (phase: Phase) => {
    const further =
      phase === during ? extras.reduce((sum, { perSecond }) => sum + perSecond, 0) : 0;
    const requests = rateOf(phase, capacity) * (1 + STATIC_FILES_PER_PAGE) + further;
    const computing = Math.min(phase.load, max) * (cpuLimitOf(app) ?? 0);
    return repeat(phase.seconds, requests * REQUEST_CPU_S + computing);
  };
  const grows = !['normal', 'overload', 'mix'].includes(kind) && Number.isFinite(APPS[app].workers);
  return [
    ...repeat(DEPLOY.seconds, DEPLOY.cores),
    ...repeat(deploySeconds(scenario) - DEPLOY.seconds, 0),
    ...secondsOf(before),
    ...secondsOf(during).map((second, at) =>
      grows && at < SCALE_UP.seconds
        ? { cores: second.cores + SCALE_UP.cores, scalesUp: true }
        : second,
    ),
    ...secondsOf(after),
    ...repeat(REMOVE.seconds, REMOVE.cores),
  ].map((second) => (hasTwin ? { ...second, cores: 2 * second.cores } : second));
}
