// Simulates a user with a project, and passes the commands' output to the oracle.
import type { ChangeBatch } from '../../../../manager/store/types.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import {
  type Release,
  type ServiceSpec,
  StoreObject,
  type Task,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { Client, type DeployOptions, STACK } from '../client.ts';
import { RestartRules } from '../oracle/restarts.ts';
import { SlotData } from '../oracle/slot-data.ts';
import { restarted } from '../specs.ts';
import type { Machine } from '../world/environment.ts';
import { storageNames } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import {
  holdsData,
  isScratch,
  NOTES_IMAGE,
  type Project,
  sourceIn,
  specsOf,
  WEB_IMAGE,
  type Web,
  WORKER_IMAGE,
} from './project.ts';
import { UnnamedVolumes } from './unnamed-volumes.ts';
import { sourceOf, Writes } from './writes.ts';

export const STACKS = [STACK, 'staging'] as const;
const TIMEOUT_MS = 30_000;

type Request = Readonly<{ isDestructive: boolean; project?: Project }>;

export class Session extends Client {
  readonly world: World;
  readonly writes: Writes;
  readonly uploads: SlotData;
  readonly restarts: RestartRules;
  /** The chance with which a web server or a worker writes to a mount, at its start, at each heartbeat and at its exit. */
  writeChance = 1;
  project: Project;
  /** The files whose deployment has succeeded. */
  readonly deployed: Project[] = [];
  /** The file of each deployment of the main stack, by the id of its release. */
  readonly #files = new Map<string, Project>();
  /** The releases whose plan has said that they give up data. */
  readonly #destructive = new Set<string>();
  readonly #unnamed: UnnamedVolumes;
  #request: Request | undefined;
  #names = 0;

  constructor(world: World, project: Project) {
    super(world);
    this.world = world;
    this.project = project;
    this.writes = new Writes(world);
    this.uploads = new SlotData(world);
    this.restarts = new RestartRules(world, holdsData);
    this.#unnamed = new UnnamedVolumes(this.uploads);
    const { behaviorOf } = world;
    world.behaviorOf = (task) => ({ ...behaviorOf(task), hasFiles: project.hasFiles });
    world.ledger.write = (host, task) => this.#write(host, task);
    world.observers.push({ committed: (batch) => this.#read(batch) });
  }

  /** Returns a name that no volume, path or request has had. */
  newName(prefix: string): string {
    return `${prefix}${++this.#names}`;
  }

  /** Returns the name of a database of the main stack. */
  database(): string {
    return `${STACK}_${this.world.random.pick(Object.keys(this.project.sources))}`;
  }

  /** The name of the web server of the main stack. */
  get web(): string {
    const names = [this.project, ...this.deployed].map(({ web }) => `${STACK}_${web.key}`);
    return names.find((name) => this.service(name)) ?? `${STACK}_web`;
  }

  /** Returns the name of the service whose image has a `VOLUME` that no spec mounts, half of the time if there is one. */
  notesOr(other: string): string {
    return this.project.notes > 0 && this.world.random.chance(0.5) ? `${STACK}_notes` : other;
  }

  sourceOf(service: string): string {
    return sourceOf(this.service(service)?.spec?.task);
  }

  /** Runs `shoal deploy`. The project keeps an edit only if its release is accepted. */
  async deployFile(edit: Partial<Project>, options: DeployOptions = {}): Promise<void> {
    const { store, random } = this.world;
    const project = { ...this.project, isBroken: false, ...edit };
    const { stack = STACK } = options;
    const needsShoal = edit.sources || project.isReplicated || Object.keys(options).length > 0;
    if (project.isOfDocker && !needsShoal) {
      await this.deployByDocker(project);
      this.project = project;
      this.deployed.push(project);
      return;
    }
    const conversions = Object.values(project.sources)
      .filter((source) => /^\w+$/.test(source))
      .map((source) => sourceIn(stack, source))
      .filter(
        (volume) =>
          store.countByKey('location', 'volume', volume) > 0 || store.byName('volume', volume),
      )
      .filter((volume) => (store.byName('volume', volume) !== undefined) !== project.isReplicated)
      .map((volume) => ({
        volume,
        convertTo: project.isReplicated ? 'replicated' : 'local',
        labels: { [STACK_LABEL]: stack },
      }));
    const defaults = { atomic: random.chance(0.5), allowDestructive: false, timeoutMs: TIMEOUT_MS };
    const isDestructive = options.allowDestructive === true;
    await this.#during({ isDestructive, ...(stack === STACK && { project }) }, () =>
      this.deploy(specsOf(project, stack), { ...defaults, conversions, ...options }),
    );
    if (stack === STACK) this.project = project;
  }

  /** Runs `docker stack deploy --prune`, which first removes the services that the file does not have. */
  async deployByDocker(project: Project): Promise<void> {
    const specs = specsOf(project, STACK, true);
    for (const { id, spec } of [...this.world.store.sorted('service')])
      if (spec?.labels[STACK_LABEL] === STACK && !specs.some(({ name }) => name === spec.name))
        await this.remove('service', id);
    for (const spec of specs)
      await (this.service(spec.name) ? this.change(spec.name, () => spec) : this.add(spec));
  }

  deployWeb(edit: Partial<Web>): Promise<void> {
    return this.deployFile({ web: { ...this.project.web, ...edit } });
  }

  checkStored(): void {
    this.writes.checkStored();
    this.uploads.checkStored();
  }

  /** Runs `shoal rollback` to any release of the history. */
  async rollBackStack(
    flags: Readonly<{ keepData?: true; allowDestructive?: true }>,
  ): Promise<void> {
    const to = this.world.random.pick([0, ...this.history().map(({ number }) => number)]);
    await this.#during({ isDestructive: flags.allowDestructive === true }, () =>
      this.rollBack({ to, allowDestructive: false, timeoutMs: TIMEOUT_MS, ...flags }),
    );
  }

  /** Changes a service as Docker's client does, and reads its warnings. After an outage, the user repeats the command. */
  async change(...request: Parameters<Client['update']>): Promise<void> {
    const { world } = this;
    const response = await this.update(...request).catch(async (error: unknown) => {
      if (!isShoalError(error, 'unavailable') && !isShoalError(error, 'unknown-outcome'))
        throw error;
      await world.reaches(() => world.leader !== undefined, 5_000, 10);
      return await this.update(...request);
    });
    this.#readWarnings(response);
  }

  /** Runs `shoal restart`, which keeps the containers of a Compose service. */
  async restart(name: string): Promise<void> {
    this.restarts.requested = name;
    await this.change(name, restarted, { keepContainers: true }).finally(() => {
      this.restarts.requested = undefined;
    });
  }

  /** Creates a service as Docker's client does, and reads its warnings. */
  async add(spec: ServiceSpec): Promise<void> {
    const object = StoreObject.fromPartial({ kind: { $case: 'service', value: { spec } } });
    this.#readWarnings(await this.call((control) => control.create({ object })));
  }

  /** Runs `shoal volume use`, which names the copy that it chooses. */
  async useCopy(source: string, nodeId: string): Promise<void> {
    await this.changeLocation('use', source, nodeId);
    for (const stack of STACKS) {
      if (this.writes.isNewest(stack, source, nodeId)) this.writes.separate(stack, source);
      else this.writes.choose(stack, source, nodeId);
    }
  }

  /** Runs the `shoal volume use` or `shoal volume move` that a problem offers, which must be accepted. */
  async followRemedy(
    action: string,
    volume: string,
    node: string,
    fromNode: string,
  ): Promise<void> {
    const { world } = this;
    const request = { action, volume, node, fromNode };
    world.journal.note('operator', `follows the remedy ${JSON.stringify(request)}`);
    world.journal.count('remedies followed');
    const response = await this.call((control) => control.changeVolumeLocation(request)).catch(
      (error: Error) => world.fail('alerts', `the remedy is refused: ${error.message}`),
    );
    if (action === 'move') return;
    this.giveUp(volume);
    const reported = (response?.locations ?? []).flatMap(({ location }) => location?.volume ?? []);
    for (const name of new Set([volume, ...reported])) this.uploads.choose(name, node);
  }

  giveUp(source: string): void {
    for (const stack of STACKS) this.writes.giveUp(stack, source);
  }

  /** Lets a running task write. The proxy writes only files that it can lose. */
  #write(host: Machine, task: Task): void {
    const image = task.spec?.container?.image ?? '';
    const { random, lineage } = this.world;
    if (image.startsWith('postgres')) this.writes.write(host, task);
    else if (image === NOTES_IMAGE) this.#unnamed.use(host, task, random.chance(this.writeChance));
    else if ([WEB_IMAGE, WORKER_IMAGE].includes(image))
      for (const name of storageNames(task))
        this.uploads.use(host, task, name, random.chance(this.writeChance));
    else
      for (const name of storageNames(task).filter(isScratch))
        lineage.append(host.disk.open(name) ?? { lastWrite: 0 });
  }

  async #during(request: Request, send: () => Promise<unknown>): Promise<void> {
    this.#request = request;
    try {
      await send();
      this.#request = undefined;
    } catch (error) {
      // The next leader can still commit the release.
      if (!isShoalError(error, 'unknown-outcome')) this.#request = undefined;
      throw error;
    }
  }

  #readWarnings({ kind }: StoreObject): void {
    const { spec, warnings } = kind?.$case === 'service' ? kind.value : {};
    if (warnings?.texts.some((text) => text.includes('another stack writes to')))
      this.writes.warnOfStacks(sourceOf(spec?.task));
  }

  /** Follows the lines that `shoal stack history`, `volume empty` and `backup restore` print. */
  #read({ changes }: ChangeBatch): void {
    const release = changes.findLast((one) => one.table === 'release')?.object as
      | Release
      | undefined;
    for (const { table, action, object, previous } of changes) {
      if (table === 'release') this.#readRelease(object, action === 'create');
      if (table === 'service' && action === 'create') {
        const source = sourceOf(object.spec?.task);
        const isAnnounced = release?.warnings.some((text) =>
          text.includes(`${source} lacks later`),
        );
        if (release && isAnnounced) this.writes.giveUp(release.stack, source);
      }
      if (table === 'service' && action === 'update' && release !== undefined) {
        const [from, to] = [sourceOf(previous?.spec?.task), sourceOf(object.spec?.task)];
        const isAnnounced =
          this.#destructive.has(release.id) ||
          release.warnings.some((text) =>
            text.startsWith(`${object.spec?.name} returns to its earlier volume`),
          );
        if (from === to) continue;
        if (!isAnnounced)
          this.writes.rename(
            release.stack,
            from,
            to,
            release.carries.some((carry) => carry.to?.source === to),
          );
        else if (this.writes.isCurrent(release.stack, to)) this.writes.separate(release.stack, to);
        else this.writes.giveUp(release.stack, to);
      }
      if (table !== 'cluster') continue;
      const wasDone = (id: string) =>
        previous?.volumeReplacements.some((one) => one.id === id && one.phase === 'done');
      for (const { id, phase, volumes } of object.volumeReplacements)
        for (const { volume, isConversion } of phase === 'done' && !wasDone(id) ? volumes : [])
          if (!isConversion) this.giveUp(volume);
    }
  }

  #readRelease({ id, kind, state }: Release, isNew: boolean): void {
    if (isNew && kind !== 'undo' && this.#request?.isDestructive) this.#destructive.add(id);
    if (isNew && kind === 'deploy' && this.#request?.project)
      this.#files.set(id, this.#request.project);
    const project = this.#files.get(id);
    if (state === 'deployed' && project && !this.deployed.includes(project))
      this.deployed.push(project);
  }
}
