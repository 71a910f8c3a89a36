import type { Control } from '../../../manager/api/control/control.ts';
import type { ReadView } from '../../../manager/store/types.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { RemoveRequest, UpdateRequest } from '../../../shared/gen/shoal/v1/control.ts';
import {
  NodeAvailability,
  NodeSpec,
  type Service,
  ServiceSpec,
  StoreObject,
  type TaskSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf, withReplicas } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { MessageInitShape } from '../../support/types.ts';
import { leaderOf, type Manager } from './manager.ts';
import {
  KINDS,
  randomConstraints,
  randomReplicas,
  randomResources,
  randomService,
  ZONES,
} from './specs.ts';
import { call } from './wire.ts';
import { Process, type World } from './world.ts';

const ANSWER_WITHIN_MS = 5_000;
const MOST_SERVICES = 16;

/**
 * A simulated user of the control API. Requests can be rejected or lost, so the checks rely only on committed state.
 */
export class Operator {
  readonly #world: World;
  readonly #managers: readonly Manager[];
  readonly #view: ReadView;
  readonly #process: Process;
  #created = 0;
  #images = 0;

  constructor(world: World, managers: readonly Manager[], view: ReadView) {
    this.#world = world;
    this.#managers = managers;
    this.#view = view;
    this.#process = new Process(world, 'operator');
  }

  create(): void {
    const { random } = this.#world;
    const kind = KINDS[this.#created] ?? random.pick(KINDS);
    const name = `${kind}${++this.#created}`;
    const others = [...this.#view.all('service')].flatMap(({ spec }) => spec?.name ?? []);
    const spec = randomService(random, kind, name, others);
    const object = StoreObject.fromPartial({ kind: { $case: 'service', value: { spec } } });
    this.#ask('create', name, (control) => control.create({ object }));
  }

  /** Sends one random request. */
  act(): void {
    const { random } = this.#world;
    const services = [...this.#view.all('service')];
    if (services.length === 0 || (services.length < MOST_SERVICES && random.chance(0.15))) {
      this.create();
    } else if (random.chance(0.2)) this.#changeNode();
    else this.#change(random.pick(services));
  }

  /** Lets the cluster settle by suspending schedules, replacing bad images and resuming paused updates. */
  tidy(): void {
    for (const service of this.#view.all('service')) {
      const spec = ServiceSpec.fromPartial(service.spec ?? {});
      if ('cron.schedule' in spec.labels && !('cron.suspend' in spec.labels)) {
        const labels = { ...spec.labels, 'cron.suspend': 'true' };
        this.#update('suspend', service, { ...spec, labels });
      } else if (this.#hasBadImage(service)) {
        // Update all tasks at once. That needs no spare capacity, so it is never rejected or blocked.
        const { 'shoal.update-canary': _, ...labels } = spec.labels;
        const all = ServiceSpec.fromPartial({ ...spec, labels, update: { parallelism: 0 } });
        this.#update('mend', service, this.#withImage(all, 'good'));
      } else if (!service.updateStatus?.message.includes('no progress')) this.#goOn(service);
    }
  }

  removeNode(id: string): void {
    const request = RemoveRequest.fromPartial({ kind: 'node', id, force: true });
    this.#ask('remove node', id, (control) => control.remove(request));
  }

  #hasBadImage({ id, spec }: Service): boolean {
    const wanted = [...this.#view.tasksOfService(id)].filter((task) => isWanted(task.desiredState));
    return [spec?.task, ...wanted.map((task) => task.spec)].some(
      (task) => !task?.container?.image.startsWith('good'),
    );
  }

  #change(service: Service): void {
    const { random } = this.#world;
    const spec = ServiceSpec.fromPartial(service.spec ?? {});
    if (random.chance(0.04)) {
      const request = RemoveRequest.fromPartial({ kind: 'service', id: service.id });
      this.#ask('remove', spec.name, (control) => control.remove(request));
      return;
    }
    if (random.chance(0.5) && this.#goOn(service)) return;
    const update = (what: string, next = spec, options: Partial<UpdateRequest> = {}) =>
      this.#update(what, service, next, options);
    const forceUpdate = (spec.task?.forceUpdate ?? 0) + 1;
    const placement = { ...spec.task?.placement, constraints: randomConstraints(random) };
    const ofAll = [
      () => update('update', this.#withImage(spec, 'good')),
      () => update('resize', withTask(spec, { resources: randomResources(random) })),
      () => update('force', withTask(spec, { forceUpdate })),
    ];
    const ofRolled = [
      () => update('bad update', this.#withImage(spec, random.pick(['crashing', 'missing']))),
      () => update('constrain', withTask(spec, { placement })),
      () => update('rollback', spec, { rollback: true }),
      () => update('pause', spec, { serviceAction: 'pause' }),
    ];
    const ofReplicated = [
      () => update('scale', withReplicas(spec, randomReplicas(random))),
      () => update('rebalance', spec, { serviceAction: 'rebalance', budget: 5 }),
    ];
    const isReplicated = replicasOf(spec) !== undefined;
    random.pick([
      ...ofAll,
      ...(isJob(spec) ? [] : ofRolled),
      ...(isReplicated ? [...ofReplicated, ...ofReplicated] : []),
    ])();
  }

  /** Resumes or promotes a paused update. Returns false if the update was not paused. */
  #goOn(service: Service): boolean {
    if (!service.updateStatus?.state.endsWith('paused')) return false;
    const serviceAction = service.updateStatus.heldBy === 'canary' ? 'promote' : 'resume';
    this.#update(serviceAction, service, service.spec, { serviceAction });
    return true;
  }

  #changeNode(): void {
    const { random } = this.#world;
    const { ACTIVE, DRAIN, PAUSE } = NodeAvailability;
    const all = [...this.#view.all('node')];
    const closed = all.filter((node) => node.spec?.availability !== ACTIVE);
    const busy = all.filter((node) => node.spec?.labels.disk === 'ssd');
    const node = random.pick(random.pick([all, busy, closed].filter(({ length }) => length > 0)));
    const leaderNowMs = (leaderOf(this.#managers)?.serving?.process ?? this.#process).now();
    const [what, change] = closed.includes(node)
      ? ['activate', { availability: ACTIVE }]
      : random.pick<[string, Partial<NodeSpec>]>([
          ['drain', { availability: DRAIN, drainUntilMs: leaderNowMs + 40_000 }],
          ['pause node', { availability: PAUSE }],
          ['label', { labels: { ...node.spec?.labels, zone: random.pick(ZONES) } }],
        ]);
    const spec = NodeSpec.fromPartial({ ...node.spec, ...change });
    const request = UpdateRequest.fromPartial({
      id: node.id,
      version: node.meta?.version ?? 0,
      object: { kind: { $case: 'node', value: { spec } } },
    });
    this.#ask(what, node.id, (control) => control.update(request));
  }

  #withImage(spec: ServiceSpec, name: string): ServiceSpec {
    const image = `${name}:${++this.#images}`;
    return withTask(spec, { container: { ...spec.task?.container, image } });
  }

  #update(
    what: string,
    { id, meta }: Service,
    spec: ServiceSpec | undefined,
    options: Partial<UpdateRequest> = {},
  ): void {
    const object = StoreObject.fromPartial({ kind: { $case: 'service', value: { spec } } });
    const version = meta?.version ?? 0;
    const request = UpdateRequest.fromPartial({ ...options, id, version, object });
    this.#ask(what, spec?.name ?? id, (control) => control.update(request));
  }

  #ask(what: string, subject: string, ask: (control: Control) => Promise<unknown>): void {
    const world = this.#world;
    const leader = leaderOf(world.random.shuffled(this.#managers))?.serving;
    if (leader === undefined) return;
    world.note(`operator: ${what} ${subject}`);
    const ends = [this.#process, leader.process] as const;
    const done = call(world, ends, ANSWER_WITHIN_MS, () => ask(leader.control)).then(
      () => world.count(what),
      (error: unknown) => {
        if (!isShoalError(error) || ['internal', 'invalid-argument'].includes(error.code)) {
          throw error;
        }
        world.note(`operator: ${what} ${subject} failed: ${error.message}`);
      },
    );
    world.watch(subject, done);
  }
}

function withTask(spec: ServiceSpec, change: MessageInitShape<typeof TaskSpec>): ServiceSpec {
  return ServiceSpec.fromPartial({ ...spec, task: { ...spec.task, ...change } });
}
