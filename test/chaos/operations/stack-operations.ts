import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Output } from '../../e2e/support/cluster.ts';
import type { SeededRandom } from '../../sim/random.ts';
import { Refusal, stdoutOf } from './admin.ts';
import { type Context, type Lane, verify } from './operator.ts';
import {
  composeFile,
  fileOfSpecs,
  IMAGES,
  STACK,
  type StackFile,
  versionOfTask,
  versionsOfFile,
  versionsOfSpecs,
} from './stack.ts';

const TIMEOUT = '--timeout 3m';
/** An automatic rollback waits for at least 15 minutes before it fails. */
const RELEASE_LIMIT_MS = 20 * 60_000;

/** The operations that change the stack. Each starts from the deployed services, whatever the previous one has left. */
export class StackOperations {
  readonly #context: Context;
  #version = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  lane(): Lane {
    return {
      pauseMs: 45_000,
      operations: [
        ['release', (random) => this.#release(random)],
        ['failing release', (random) => this.#failingRelease(random)],
        ['rename', () => this.#rename()],
        ['rollback', (random) => this.#rollBack(random)],
        ['cancel', (random) => this.#cancel(random)],
        ['scale', (random) => this.#scale(random)],
      ],
    };
  }

  /** Deploys a file, and checks that the stack then runs it. */
  async deploy(file: StackFile, flags: string): Promise<void> {
    stdoutOf(await this.#submit(file, flags));
    await this.#verifyRunning(versionsOfFile(file));
    this.#context.workload.acknowledge('rows', `migration-${file.versions.web}`, 'applied');
  }

  /** Waits until the last release has ended. If it has not succeeded, deploys a new one, as its author would. */
  async repair(): Promise<void> {
    const [newest] = await this.#endedReleases();
    if (newest?.State !== 'deployed') await this.deploy(await this.#nextFile(), '--prune');
  }

  /** Does not wait for an earlier release whose client has lost its connection, and so supersedes it. */
  async #release(random: SeededRandom): Promise<string> {
    const file = await this.#nextFile(random);
    await this.deploy(file, random.chance(0.5) ? '--prune' : '--no-atomic --prune');
    return JSON.stringify(file.versions);
  }

  async #failingRelease(random: SeededRandom): Promise<string> {
    await this.#endedReleases();
    const services = await this.#context.admin.get<ServiceJson[]>('/services');
    const before = versionsOfSpecs(services.map(({ Spec }) => Spec));
    const broken = random.pick(['migration', 'crash'] as const);
    const file = { ...(await this.#nextFile(random)), broken };
    const output = await this.#submit(file, '--prune');
    verify(output.code !== 0, `the release has a ${broken} that fails`);
    if (!output.stderr.includes(`stack ${STACK} was rolled back`)) stdoutOf(output);
    // The undo also reverts an update that an earlier release has left unfinished.
    const after = versionsOfSpecs(await this.#specs());
    for (const { Spec, UpdateStatus } of services) {
      const is = after[Spec.Name] ?? 0;
      const isUnfinished = UpdateStatus?.State?.endsWith('completed') === false;
      if (isUnfinished && is !== file.versions.web) before[Spec.Name] = is;
    }
    await this.#verifySpecs(before);
    // The tasks can be older than their specs, because the updates of a cancelled release continue.
    const kept = (await this.#desiredTasks()).find(
      ({ Spec }) => versionOfTask(Spec) === file.versions.web,
    );
    verify(kept === undefined, `task ${kept?.ID} still has the failed version`);
    return `rolled back after a failed ${broken === 'crash' ? 'task' : 'migration'}`;
  }

  async #rename(): Promise<string> {
    await this.#endedReleases();
    const file = await this.#nextFile();
    const databaseName = file.databaseName === 'db' ? 'postgres' : 'db';
    await this.deploy({ ...file, databaseName }, '--prune');
    return `${file.databaseName} to ${databaseName}`;
  }

  async #rollBack(random: SeededRandom): Promise<string> {
    const earlier = (await this.#endedReleases())
      .slice(1)
      .filter(({ State }) => State === 'deployed');
    if (earlier.length === 0) throw new Refusal('there is no earlier release');
    const target = random.pick(earlier.slice(0, 4));
    await this.#context.admin.shoal(
      `stack rollback --yes --to ${target.Number} ${TIMEOUT} ${STACK}`,
    );
    await this.#verifyRunning(versionsOfSpecs(target.Services.flatMap(({ Spec }) => Spec ?? [])));
    return `to release ${target.Number}`;
  }

  async #cancel(random: SeededRandom): Promise<string> {
    const { admin } = this.#context;
    const number = ((await this.#endedReleases())[0]?.Number ?? 0) + 1;
    const file = { ...(await this.#nextFile(random)), broken: 'slow' } as const;
    let hasExited = false;
    const deployment = this.#submit(
      file,
      random.chance(0.5) ? '--prune' : '--no-atomic --prune',
    ).finally(() => {
      hasExited = true;
    });
    const release = async () => (await this.#releases()).find((one) => one.Number === number);
    const cancel = async () => {
      while (!hasExited && (await release()) === undefined) await admin.pause(1_000);
      await admin.pause(random.between(0, 8_000));
      return admin.run('shoal', `stack cancel ${STACK}`);
    };
    const [deployed, cancelled] = await Promise.all([deployment, cancel()]);
    stdoutOf(cancelled);
    const state = (await release())?.State;
    verify(state !== 'deploying' && state !== 'deployed', `release ${number} is ${state}`);
    verify(deployed.code !== 0, `the deployment of release ${number} succeeded too`);
    return `release ${number}`;
  }

  async #scale(random: SeededRandom): Promise<string> {
    const { admin } = this.#context;
    await this.#endedReleases();
    const { webReplicas } = fileOfSpecs(await this.#specs());
    const replicas = random.pick([1, 2, 3, 4].filter((count) => count !== webReplicas));
    await admin.docker(`service scale --detach ${STACK}_web=${replicas}`);
    await admin.patiently(`${replicas} replicas`, async () => {
      const { ID } = await admin.get<ServiceJson>(`/services/${STACK}_web`);
      const own = (await this.#desiredTasks()).filter(({ ServiceID }) => ServiceID === ID);
      const slots = new Set(own.map(({ Slot }) => Slot));
      verify(slots.size === replicas, `the service has ${slots.size} slots`);
    });
    return `${webReplicas} to ${replicas} replicas`;
  }

  /** Returns the deployed file with a new version of `web`, and with `random` also of some other services. */
  async #nextFile(random?: SeededRandom): Promise<StackFile> {
    const file = fileOfSpecs(await this.#specs());
    const web = ++this.#version;
    const next = (name: keyof StackFile['versions'], probability: number) =>
      random?.chance(probability) ? web : file.versions[name];
    const versions = {
      web,
      files: next('files', 0.4),
      database: next('database', 0.3),
      etcd: next('etcd', 0.6),
    };
    return { ...file, versions };
  }

  async #submit(file: StackFile, flags: string): Promise<Output> {
    const { admin, directory } = this.#context;
    const host = await admin.manager();
    // There is no registry, so the manager needs the tags. A host that has replaced another one lacks them.
    const tags = await admin.docker('image ls --format {{.Repository}}:{{.Tag}}', host);
    if (!Object.values(IMAGES).every((image) => tags.includes(image)))
      await admin.docker('load -q -i images.tar', host);
    writeFileSync(`${directory}/compose.yaml`, composeFile(file));
    return admin.run(
      'shoal',
      `stack deploy --yes --resolve-image never ${TIMEOUT} ${flags} ${STACK}`,
      host,
    );
  }

  /** Checks that the stack has exactly these services with these versions, and returns the services. */
  async #verifySpecs(expected: Readonly<Record<string, number>>): Promise<ServiceJson[]> {
    const services = await this.#context.admin.get<ServiceJson[]>('/services');
    const actual = versionsOfSpecs(services.map(({ Spec }) => Spec));
    verify(
      isDeepStrictEqual(actual, expected),
      `the stack has ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`,
    );
    return services;
  }

  /** Like `#verifySpecs`, but also checks the versions of the tasks. */
  async #verifyRunning(expected: Readonly<Record<string, number>>): Promise<void> {
    const services = await this.#verifySpecs(expected);
    for (const { ID, ServiceID, Spec } of await this.#desiredTasks()) {
      const name =
        services.find((service) => service.ID === ServiceID)?.Spec.Name ?? 'a removed service';
      verify(
        versionOfTask(Spec) === expected[name],
        `task ${ID} of ${name} has version ${versionOfTask(Spec)} instead of ${expected[name]}`,
      );
    }
  }

  async #desiredTasks(): Promise<TaskJson[]> {
    const tasks = await this.#context.admin.get<TaskJson[]>('/tasks');
    return tasks.filter(
      ({ DesiredState, PreStartStep }) => DesiredState === 'running' && !PreStartStep,
    );
  }

  async #specs(): Promise<ServiceSpecJson[]> {
    return (await this.#context.admin.get<ServiceJson[]>('/services')).map(({ Spec }) => Spec);
  }

  /** Returns the releases, newest first. */
  async #releases(): Promise<ReleaseJson[]> {
    const releases = await this.#context.admin.get<ReleaseJson[]>(
      `/stacks/${STACK}/releases?specs=1`,
    );
    return releases.sort((a, b) => b.Number - a.Number);
  }

  /** Like `#releases`, but waits until none is in progress. */
  #endedReleases(): Promise<ReleaseJson[]> {
    const ended = async () => {
      const releases = await this.#releases();
      const open = releases.find(({ State }) => State === 'deploying');
      if (open !== undefined)
        throw new Error(`release ${open.Number} waits for ${JSON.stringify(open.Waiting)}`);
      return releases;
    };
    return this.#context.admin.patiently('the release to end', ended, RELEASE_LIMIT_MS);
  }
}
