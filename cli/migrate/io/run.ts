import { addAbortSignal } from 'node:stream';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { createOnce, isOutage, repeat, updateOnce } from '../../follow/io/repeat.ts';
import { transfer } from '../../follow/io/transfer.ts';
import { clearProgress, printLine, showBytes, warn } from '../../output/io/output.ts';
import { converge } from '../../service/io/converge.ts';
import type { ContainerBody } from '../differences.ts';
import { NO_RESTART, parkedSpec } from '../labels.ts';
import type {
  ContainerJob,
  FileJob,
  Group,
  ImageJob,
  Item,
  NodeJob,
  Plan,
  ServiceJob,
  VolumeJob,
} from '../plan-types.ts';
import type { DockerSnapshot } from '../snapshots.ts';
import {
  changeSuccessor,
  disableContainer,
  lastStartOf,
  parkService,
  removeContainer,
  restartService,
  setRestartPolicy,
  startContainer,
  stopContainer,
  stopService,
  waitForService,
} from './calls.ts';
import { importHelperImage } from './helper-image.ts';
import { removeHelperServices, removeHelpers } from './helpers.ts';
import { readSecrets } from './secrets.ts';
import { verifyContainer, verifyService, verifyStarted } from './verify.ts';
import { checkCopy, checkReplaceable, copyVolume, type VolumeHosts } from './volumes.ts';

/** The clients for Docker (`from`) and Shoal (`engine`). */
export type Engines = Readonly<{ from: Engine; engine: Engine }>;

type SourceNode = Pick<DockerSnapshot, 'hostname' | 'nodeId' | 'role'>;
type Todo<Job> = Item<Job> & Readonly<{ job: Job }>;
const todo = <Job>(items: readonly Item<Job>[]) =>
  items.filter((item): item is Todo<Job> => item.job !== undefined);

/** Maximum number of times that a group's volumes are copied, if Docker keeps starting the originals. */
const MAX_COPIES = 3;

/** Executes a migration plan. If one item fails, the other items are still migrated. */
export class Migration {
  readonly #from: Engine;
  readonly #engine: Engine;
  readonly #old: SourceNode;
  readonly #signal: AbortSignal;
  #image: Promise<string> | undefined;
  #failures = 0;

  constructor({ from, engine }: Engines, old: SourceNode, signal: AbortSignal) {
    this.#from = from;
    this.#engine = engine;
    this.#old = old;
    this.#signal = signal;
  }

  /**
   * Returns the number of failed items. If `signal` aborts, restarts the originals of the group in progress and throws.
   */
  async run(plan: Plan): Promise<number> {
    const isManager = this.#old.role === 'manager';
    await removeHelpers(this.#from, isManager);
    try {
      for (const item of todo(plan.nodes))
        await this.#attempt(item, () => this.#updateNode(item.job));
      for (const item of todo(plan.images))
        await this.#attempt(item, () =>
          transfer({
            subject: `image ${item.name}`,
            send: () => this.#copyImage(item.job),
            signal: this.#signal,
          }),
        );
      for (const item of todo(plan.networks)) {
        await this.#attempt(item, () => this.#create('/networks/create', item.job.body));
      }
      for (const item of todo(plan.configs)) {
        await this.#attempt(item, () => this.#create('/configs/create', item.job.spec));
      }
      await this.#copySecrets(todo(plan.secrets));
      for (const group of plan.groups) await this.#migrateGroup(group);
    } finally {
      await removeHelpers(this.#from, isManager).catch((error: Error) => {
        warn(`failed to remove the temporary shoal-migrate objects from Docker: ${error.message}`);
      });
    }
    return this.#failures;
  }

  async #attempt(item: Item, work: () => Promise<unknown>): Promise<void> {
    this.#signal.throwIfAborted();
    try {
      await work();
    } catch (error) {
      this.#signal.throwIfAborted();
      this.#recordFailure(item, error);
      return;
    }
    printLine(`${item.kind} ${item.name}: done`);
  }

  #recordFailure({ kind, name }: Item, error: unknown): void {
    // Each of the remaining items would wait for the same outage.
    if (error instanceof OutageError) throw error;
    this.#failures++;
    warn(`${kind} ${name}: ${error instanceof Error ? error.message : error}`);
  }

  #helper(): Promise<string> {
    this.#image ??= repeat(() => importHelperImage(this.#from));
    return this.#image;
  }

  async #volumeHosts(): Promise<VolumeHosts> {
    const { hostname } = this.#old;
    return { from: this.#from, engine: this.#engine, hostname, image: await this.#helper() };
  }

  async #updateNode({ id, labels, availability }: NodeJob): Promise<void> {
    await updateOnce<NodeJson>(this.#engine, `/nodes/${id}`, {
      change: ({ Spec }) => ({ ...Spec, Labels: labels, Availability: availability }),
    });
  }

  async #copyImage({ names }: ImageJob): Promise<void> {
    const query = names.map((name) => `names=${encodeURIComponent(name)}`).join('&');
    const tar = addAbortSignal(this.#signal, await this.#from.stream(`/images/get?${query}`));
    const progress = showBytes('of the image copied');
    let bytes = 0;
    tar.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      progress(bytes);
    });
    const answer = await this.#engine
      .upload('/images/load?quiet=1', tar)
      .finally(() => tar.destroy());
    clearProgress();
    for (const line of answer.split('\n').filter(Boolean)) {
      const { error } = JSON.parse(line) as { error?: string };
      if (error !== undefined) throw new Error(error);
    }
  }

  async #copySecrets(items: readonly Todo<FileJob>[]): Promise<void> {
    const [first] = items;
    if (first === undefined) return;
    const secrets = items.map(({ name, job }) => ({ id: job.id, name }));
    let contents: ReadonlyMap<string, Buffer>;
    try {
      const image = await this.#helper();
      const read = () => readSecrets(this.#from, this.#old.nodeId, image, secrets, this.#signal);
      contents = await read().catch(async (error: unknown) => {
        // A restart of Docker interrupts a request, or stops the helper task so that Docker rejects the next one.
        if (!isOutage(error) && !(error instanceof EngineError)) throw error;
        await removeHelperServices(this.#from);
        return await read();
      });
    } catch (error) {
      this.#signal.throwIfAborted();
      for (const item of items) this.#recordFailure(item, error);
      return;
    }
    for (const item of items) {
      const Data = contents.get(item.job.id)?.toString('base64') ?? '';
      await this.#attempt(item, () => this.#create('/secrets/create', { ...item.job.spec, Data }));
    }
  }

  /**
   * Migrates one group. Every object that can be created in advance is created first, so that Shoal rejects it before
   * anything in Docker is stopped. If a later step fails, all originals of the group are restarted. If the group were
   * split between the two engines, the two copies of a shared volume would diverge.
   */
  async #migrateGroup(group: Group): Promise<void> {
    const services = todo(group.services);
    const containers = todo(group.containers);
    const volumes = todo(group.volumes).filter(
      (item): item is Todo<VolumeJob> => 'spec' in item.job,
    );
    const checks = todo(group.volumes).filter(({ job }) => 'checks' in job);
    const created = new Map<Item, string>();
    /** The last start times of the stopped Docker containers. A later start means that their data can have changed. */
    const lastStarts = new Map<Item, string | undefined>();
    let current: Item | undefined;
    let hasBegun = false;
    const each = async <T extends Item>(items: readonly T[], work: (item: T) => Promise<void>) => {
      for (const item of items) {
        current = item;
        this.#signal.throwIfAborted();
        await work(item);
      }
    };
    const createContainers = () =>
      each(containers, async (item) => {
        if (item.job.body) created.set(item, await this.#createContainer(item.name, item.job.body));
      });
    const checkCopies = () =>
      each(checks, async ({ name }) => checkCopy(await this.#volumeHosts(), name, this.#signal));
    const stopOriginals = async () => {
      await each(services, async ({ job: { stops, stopped, hosts } }) => {
        if (stops !== undefined) await stopService(this.#from, stops, hosts);
        const id = stops ?? stopped;
        if (id !== undefined) await waitForService(this.#from, id, this.#signal);
      });
      // Stop containers before their dependencies.
      await each(containers.toReversed(), async (item) => {
        const { stops } = item.job;
        if (stops === undefined) return;
        await stopContainer(this.#from, stops);
        lastStarts.set(item, await lastStartOf(this.#from, stops));
      });
    };
    const findRestarted = async () => {
      for (const item of containers) {
        if (item.job.stops === undefined) continue;
        const lastStart = await lastStartOf(this.#from, item.job.stops);
        if (lastStart === undefined || lastStart !== lastStarts.get(item)) return item;
      }
      return undefined;
    };
    try {
      await checkCopies();
      await each(volumes, async ({ name, job }) => {
        if (job.replaces) await checkReplaceable(this.#engine, name, this.#signal);
      });
      await each(services, async (item) => {
        const { make, existing } = item.job;
        if (make === undefined) return;
        const id = existing ?? (await this.#createService(parkedSpec(make.body)));
        created.set(item, id);
        if (existing === undefined) await verifyService(this.#engine, id, parkedSpec(make.body));
      });
      await each(volumes, (item) => this.#createVolume(item.job));
      // A container uses its volumes from the moment it is created, and files cannot be copied into a volume that is in
      // use. If there are volumes to copy, the containers are therefore created later.
      if (volumes.length === 0) await createContainers();
      hasBegun = true;
      // A restart of Docker starts a stopped container with the policy `always`. The policy cannot be disabled yet,
      // because only the new container records it.
      for (let copies = 1; copies <= MAX_COPIES; copies++) {
        await stopOriginals();
        await each(volumes, async (item) => {
          if (copies > 1 && item.job.copies)
            await this.#createVolume({ ...item.job, replaces: true });
          await this.#fillVolume(item);
        });
        if ((await findRestarted()) === undefined) break;
      }
      // An original can write while it stops.
      if (services.some(({ job }) => job.stops) || lastStarts.size > 0) await checkCopies();
      for (const { name } of checks) printLine(`volume ${name}: unchanged in Docker`);
      if (volumes.length > 0) await createContainers();
      await each(containers, async ({ job }) => {
        if (job.stops !== undefined) await setRestartPolicy(this.#from, job.stops, NO_RESTART);
      });
      const restarted = await findRestarted();
      current = restarted ?? current;
      if (restarted)
        throw new Error('the container was started again in Docker during the migration');
      await each(services, (item) => this.#startService(item, created.get(item)));
      await each(containers, async ({ name, job }) => {
        if (!job.starts) return;
        // A failed run has disabled the restart policy of the container that it left.
        if (job.body === undefined) await setRestartPolicy(this.#engine, name, job.policy);
        await startContainer(this.#engine, name);
      });
      await each(containers, async ({ name, job }) => {
        if (job.starts) await verifyStarted(this.#engine, name, this.#signal);
      });
      for (const { name } of containers) printLine(`container ${name}: done`);
    } catch (error) {
      if (hasBegun) await this.#returnToDocker(services, containers, created);
      this.#signal.throwIfAborted();
      if (current !== undefined) this.#recordFailure(current, error);
    }
  }

  /** Restarts the originals of a group, but only after all of their replacements have stopped. */
  async #returnToDocker(
    services: readonly Todo<ServiceJob>[],
    containers: readonly Todo<ContainerJob>[],
    created: ReadonlyMap<Item, string>,
  ): Promise<void> {
    try {
      for (const item of services) {
        const successor = created.get(item) ?? item.job.existing;
        if (successor !== undefined) await parkService(this.#engine, successor);
      }
      for (const item of containers.toReversed()) {
        const successor = created.get(item) ?? (item.job.body ? undefined : item.name);
        if (successor !== undefined && item.job.starts)
          await disableContainer(this.#engine, successor);
      }
    } catch (error) {
      warn(
        `the originals stay stopped in Docker, because their replacements could not be stopped: ${messageOf(error)}. Run this command again, or with --rollback`,
      );
      return;
    }
    const attempt = ({ kind, name }: Item, restart: () => Promise<void>) =>
      restart().catch((error: unknown) => {
        warn(`${kind} ${name}: failed to restart in Docker: ${messageOf(error)}`);
      });
    for (const item of services) {
      const id = item.job.stops ?? item.job.stopped;
      if (id === undefined) continue;
      await attempt(item, async () => {
        await restartService(this.#from, id);
        printLine(`service ${item.name}: restarted in Docker`);
      });
    }
    for (const item of containers) {
      const { stops, policy, starts, body } = item.job;
      // The replacement from an earlier run was not stopped, so its original must stay disabled.
      if (stops === undefined || (!starts && body === undefined)) continue;
      await attempt(item, async () => {
        await setRestartPolicy(this.#from, stops, policy);
        if (starts) {
          await startContainer(this.#from, stops);
          printLine(`container ${item.name}: restarted in Docker`);
        }
        // The new container records the policy, so it is removed last. One from an earlier run can have files, and is kept.
        const successor = created.get(item);
        if (successor !== undefined) await removeContainer(this.#engine, successor);
      });
    }
  }

  /** Creates an object that the plan has found missing. Returns undefined if the response was lost. */
  #create<T>(path: string, body: object): Promise<T | undefined> {
    return createOnce(() => this.#engine.post<T>(path, body));
  }

  async #createService(spec: ServiceJson['Spec']): Promise<string> {
    const created = await this.#create<{ ID: string }>('/services/create', spec);
    const path = `/services/${encodeURIComponent(spec.Name)}`;
    return (created ?? (await this.#engine.get<ServiceJson>(path))).ID;
  }

  /** Creates a container and compares it with its original. A container that fails the comparison is removed. */
  async #createContainer(name: string, body: object): Promise<string> {
    const encoded = encodeURIComponent(name);
    const { Id: id } =
      (await this.#create<{ Id: string }>(`/containers/create?name=${encoded}`, body)) ??
      (await this.#engine.get<{ Id: string }>(`/containers/${encoded}/json`));
    try {
      await verifyContainer(this.#from, this.#engine, id, body as ContainerBody);
    } catch (error) {
      await this.#engine.remove(`/containers/${id}`);
      throw error;
    }
    return id;
  }

  /**
   * Creates the Shoal volume with its labels before any Docker container is stopped. The labels record which containers
   * were running, so that a later run of the migration can resume.
   */
  async #createVolume({ spec, replaces }: VolumeJob): Promise<void> {
    if (replaces) await this.#engine.remove(`/volumes/${encodeURIComponent(spec.Name)}`);
    await repeat(() => this.#engine.post('/volumes/create', spec));
  }

  async #fillVolume({ name, job }: Todo<VolumeJob>): Promise<void> {
    if (job.copies) {
      const progress = showBytes(`of volume ${name} copied`);
      const bytes = await copyVolume(await this.#volumeHosts(), name, progress, this.#signal);
      clearProgress();
      printLine(`volume ${name}: done (${bytes} bytes, verified)`);
    } else printLine(`volume ${name}: done`);
  }

  async #startService({ name, job }: Todo<ServiceJob>, id: string | undefined): Promise<void> {
    if (job.make === undefined || id === undefined) {
      printLine(`service ${name}: stopped in Docker`);
      return;
    }
    const { body } = job.make;
    await changeSuccessor(this.#engine, id, () => body);
    await verifyService(this.#engine, id, body);
    if (job.stops !== undefined) await converge(this.#engine, id, this.#signal);
    printLine(`service ${name}: done`);
  }
}
