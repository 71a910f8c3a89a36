import { addAbortSignal } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { createOnce, repeat, updateOnce } from '../../follow/io/repeat.ts';
import { transfer } from '../../follow/io/transfer.ts';
import { clearProgress, printLine, showBytes, warn } from '../../output/io/output.ts';
import { converge } from '../../service/io/converge.ts';
import type { ContainerBody } from '../differences.ts';
import { parkedSpec } from '../labels.ts';
import type {
  CheckJob,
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
  parkService,
  removeContainer,
  restartService,
  setRestartPolicy,
  startContainer,
  stopContainer,
  stopService,
} from './calls.ts';
import { importHelperImage } from './helper-image.ts';
import { removeHelpers } from './helpers.ts';
import { readSecrets } from './secrets.ts';
import { verifyContainer, verifyService, verifyStarted } from './verify.ts';
import { checkCopy, checkReplaceable, copyVolume } from './volumes.ts';

/** The clients for Docker (`from`) and Shoal (`engine`). */
export type Engines = Readonly<{ from: Engine; engine: Engine }>;

type SourceNode = Pick<DockerSnapshot, 'nodeId' | 'role'>;
type Todo<Job> = Item<Job> & Readonly<{ job: Job }>;
const todo = <Job>(items: readonly Item<Job>[]) =>
  items.filter((item): item is Todo<Job> => item.job !== undefined);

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
    this.#image ??= importHelperImage(this.#from);
    return this.#image;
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
      contents = await readSecrets(this.#from, this.#old.nodeId, image, secrets, this.#signal);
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
    const checks = todo(group.volumes).filter(
      (item): item is Todo<CheckJob> => 'copiedAt' in item.job,
    );
    const restarts = new Map<Item, () => Promise<void>>();
    const created = new Map<Item, string>();
    let current: Item | undefined;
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
    try {
      await each(checks, async ({ name, job }) => {
        const image = await this.#helper();
        await checkCopy(this.#from, this.#engine, image, name, job.copiedAt, this.#signal);
        printLine(`volume ${name}: unchanged in Docker`);
      });
      await each(volumes, async ({ name, job }) => {
        if (job.replaces) await checkReplaceable(this.#engine, name, this.#signal);
      });
      await each(services, async (item) => {
        const { make } = item.job;
        if (make === undefined) return;
        const id = make.update ?? (await this.#createService(parkedSpec(make.body)));
        created.set(item, id);
        if (make.update === undefined) await verifyService(this.#engine, id, parkedSpec(make.body));
      });
      await each(volumes, (item) => this.#createVolume(item.job));
      // A container uses its volumes from the moment it is created, and files cannot be copied into a volume that is in
      // use. If there are volumes to copy, the containers are therefore created later.
      if (volumes.length === 0) await createContainers();
      await each(services, async (item) => {
        const { stops, hosts } = item.job;
        if (stops === undefined) return;
        restarts.set(item, async () => {
          const successor = created.get(item);
          if (successor !== undefined) await parkService(this.#engine, successor);
          await restartService(this.#from, stops);
        });
        await stopService(this.#from, stops, hosts, this.#signal);
      });
      // Stop containers before their dependencies.
      await each(containers.toReversed(), async (item) => {
        const { stops } = item.job;
        if (stops === undefined) return;
        restarts.set(item, async () => {
          const successor = created.get(item);
          if (successor !== undefined) await removeContainer(this.#engine, successor);
          // An earlier migration run created the Shoal container, so stop it without removing it.
          else if (item.job.body === undefined) await stopContainer(this.#engine, item.name);
          await startContainer(this.#from, stops);
        });
        await stopContainer(this.#from, stops);
      });
      // An original can write while it stops. Recreate the empty volumes, so that `checkReplaceable` finds no copied
      // file that is newer than its volume.
      await each(volumes, async ({ job }) => {
        if (job.copies && restarts.size > 0) await this.#createVolume({ ...job, replaces: true });
      });
      const nextSecondMs = performance.now() + 1_000;
      await each(volumes, (item) => this.#fillVolume(item));
      if (volumes.length > 0 && services.length + containers.length > 0) {
        await createContainers();
        // An archive has times in whole seconds, so a write in the second of the volume's creation would be missed.
        await sleep(Math.max(0, nextSecondMs - performance.now()));
      }
      await each(services, (item) => this.#startService(item, created.get(item)));
      await each(containers, async ({ name, job }) => {
        if (job.starts) await startContainer(this.#engine, name);
      });
      await each(containers, async ({ name, job }) => {
        if (job.starts) await verifyStarted(this.#engine, name, this.#signal);
      });
      restarts.clear();
      for (const item of containers) {
        current = item;
        const { stops } = item.job;
        if (stops !== undefined) await setRestartPolicy(this.#from, stops, { Name: 'no' });
        printLine(`container ${item.name}: done`);
      }
    } catch (error) {
      for (const [{ kind, name }, restart] of [...restarts].toReversed()) {
        await restart().then(
          () => printLine(`${kind} ${name}: restarted in Docker`),
          (cause: Error) => warn(`${kind} ${name}: failed to restart in Docker: ${cause.message}`),
        );
      }
      this.#signal.throwIfAborted();
      if (current !== undefined) this.#recordFailure(current, error);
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
      const image = await this.#helper();
      const progress = showBytes(`of volume ${name} copied`);
      const bytes = await copyVolume(this.#from, this.#engine, image, name, progress, this.#signal);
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
