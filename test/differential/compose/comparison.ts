/** Compares projects on one dockerd and one Shoal cluster of three hosts. */

import { execFileSync } from 'node:child_process';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../../shared/errors.ts';
import { differences, matches, show } from '../support/differences.ts';
import { readKnownDifferences } from '../support/known-differences.ts';
import { CHECKOUT } from '../support/reference.ts';
import { ComparedHosts } from './hosts.ts';
import { LifeCycleRun } from './life-cycle.ts';
import { composePlatform, type Platform, shoalPlatform } from './platform.ts';
import { exclusiveResources, type Project, readProject } from './project.ts';
import { ProjectRun } from './run.ts';
import { adaptToMachine, buildStandIn } from './stand-in.ts';

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));

/** The directory of the project that `compareLifeCycle` needs. */
export const LIFE_CYCLE = here('life-cycle');

/** Names and ports reach the other nodes shortly after a task starts, so a differing result is observed up to this many times. */
const NETWORK_OBSERVATIONS = 3;
const NETWORK_FIELD = /^\S+ \S+ \.(names|ports|loopback)/;

export type Difference = Readonly<{
  /** As in `compose PROJECT/SERVICE .environment.PATH`. */
  field: string;
  values: string;
  /** Whether test/differential/DIFFERENCES.md lists the difference. */
  isListed: boolean;
}>;

export type Result = Readonly<{
  /** The reasons why the project could not be run or observed. */
  errors: readonly string[];
  differences: readonly Difference[];
  /** The output of `shoal stack diff` before the deployment. */
  preview: string;
  /** The observations of each service on dockerd. */
  reference: ProjectRun['views'];
}>;

type Running = Readonly<{
  projects: readonly Project[];
  docker: Platform;
  shoal: ReturnType<typeof shoalPlatform>;
  probe: string;
}>;

export class Comparison {
  readonly #hosts: ComparedHosts;
  readonly #active = new Map<Promise<unknown>, readonly string[]>();
  #running: Running | undefined;

  /** `name` is the prefix of the two clusters' names, and has up to seven characters. */
  constructor(name: string) {
    this.#hosts = new ComparedHosts(name, CHECKOUT);
  }

  /** Copies the projects, starts the hosts and loads the stand-in image. `timeoutS` ends a deployment that does not converge. */
  async start(directories: readonly string[], timeoutS = 240): Promise<void> {
    const hosts = this.#hosts;
    const { env } = hosts;
    execFileSync('cp', ['-a', ...directories, hosts.projects]);
    const projects: Project[] = [];
    for (const directory of directories) {
      const copy = join(hosts.projects, basename(directory));
      projects.push(adaptToMachine(await readProject(copy, env)));
    }
    execFileSync('cp', ['-a', hosts.projects, hosts.reference]);
    const { archive, probe } = buildStandIn(projects, join(hosts.work, 'image'));

    // With the default heartbeat of 1 s, a busy machine can make a node miss its heartbeats.
    const host = await hosts.start(1, 10);
    const docker = composePlatform(hosts.docker, host, { env, timeoutS });
    const shoal = shoalPlatform(hosts.shoal, { env, timeoutS });
    const engines = [...docker.engines, ...shoal.engines];
    await Promise.all(engines.map((engine) => engine.ok(['load', '-q', '-i', archive])));
    // External networks come first, so that no other network takes their subnets.
    for (const project of projects)
      await Promise.all([docker.prepare(project), shoal.prepare(project)]);
    this.#running = { projects, docker, shoal, probe };
  }

  /** Compares a project. Waits until no other comparison uses the project's ports and container names. */
  async compare(name: string): Promise<Result> {
    const running = this.#running;
    const project = running?.projects.find((each) => each.name === name);
    if (running === undefined || project === undefined) throw new Error(`no project ${name}`);
    const needed = exclusiveResources(project);
    const conflicts = [...this.#active].flatMap(([other, used]) =>
      used.some((resource) => needed.includes(resource)) ? [other] : [],
    );
    const result = Promise.allSettled(conflicts).then(() => compareProject(project, running));
    this.#active.set(result, needed);
    return result;
  }

  /** Compares the events of `life-cycle.ts`. It restarts hosts, so no other comparison can be in progress. */
  async compareLifeCycle(): Promise<Pick<Result, 'differences' | 'reference'>> {
    const running = this.#running;
    const project = running?.projects.find(({ name }) => name === basename(LIFE_CYCLE));
    if (running === undefined || project === undefined) throw new Error(`no project ${LIFE_CYCLE}`);
    const docker = new LifeCycleRun(project, running.docker);
    const shoal = new LifeCycleRun(project, running.shoal);
    await Promise.all([docker.run(), shoal.run()]);
    const cluster = this.#hosts.shoal;
    await cluster.ready(cluster.host(1), cluster.hosts.length);
    const differences = differencesOf(project, docker.views, shoal.views);
    return { differences, reference: docker.views };
  }

  stop(): Promise<void> {
    return this.#hosts.stop();
  }
}

async function compareProject(project: Project, running: Running): Promise<Result> {
  const docker = new ProjectRun(project, running.docker, running.probe);
  const shoal = new ProjectRun(project, running.shoal, running.probe);
  const errors: string[] = [];
  const onBoth = (step: (run: ProjectRun) => Promise<void>) =>
    Promise.all(
      Object.entries({ dockerd: docker, shoal }).map(([name, run]) =>
        step(run).catch((error) => errors.push(`${name}: ${messageOf(error)}`)),
      ),
    );
  const compare = () => differencesOf(project, docker.views, shoal.views);

  const { stdout, stderr } = await running.shoal.diff(project);
  await onBoth((run) => run.start());
  for (let i = 0; i < NETWORK_OBSERVATIONS && errors.length === 0; i++) {
    await onBoth((run) => run.observeNetwork());
    if (!compare().some(({ field, isListed }) => !isListed && NETWORK_FIELD.test(field))) break;
  }
  if (errors.length === 0) await onBoth((run) => run.observeRestarts());
  await onBoth((run) => run.stop());
  const found = errors.length === 0 ? compare() : [];
  return { errors, differences: found, preview: stderr + stdout, reference: docker.views };
}

function differencesOf(
  { name, services }: Project,
  docker: ProjectRun['views'],
  shoal: ProjectRun['views'],
): Difference[] {
  const known = readKnownDifferences();
  return [...new Set([...Object.keys(services), ...Object.keys(shoal)])].flatMap((service) =>
    differences(docker[service], shoal[service]).map((each) => {
      const field = `compose ${name}/${service} ${each.path}`;
      const [a, b] = [each.docker, each.shoal].map((value) => show(value).slice(0, 300));
      const isListed = known.some(({ pattern }) => matches(pattern, field));
      return { field, values: `dockerd ${a}, shoal ${b}`, isListed };
    }),
  );
}
