// An operator who starts operations at random, without waiting for the earlier ones.
import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { NodeAvailability, type Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isOpen } from '../../../shared/maintenance/plan.ts';
import { replicasOf, withReplicas } from '../../../shared/model/service/replicas.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { CHORES, type ChoreName } from './chores.ts';
import { Client, STACK } from './client.ts';
import { BLOCK_LABEL } from './oracle/blockers.ts';
import { isCurrentVolume, isDrained, isRebooting, isUp } from './oracle/facts.ts';
import { restarted, serviceSpec, withContainer } from './specs.ts';
import { RETIRED_LABEL, type StackFile, TEAM } from './stack-file.ts';
import type { World } from './world/world.ts';

/** A user who can change only the services of one team, and cannot give them privileges. */
export const TEAM_USER: Caller = {
  ...SOCKET_CALLER,
  name: 'dev',
  role: 'operator',
  scope: [{ prefixes: ['db-', 'sql'], labels: [`team=${TEAM}`] }],
  way: 'token',
};

const RELEASE_TIMEOUT_MS = 40_000;
const MAX_DRAINED = 2;
/** The service that needs whole nodes, and preempts the tasks of the stack. */
export const URGENT = 'urgent';
const EVERY_DAY = 'Mon,Tue,Wed,Thu,Fri,Sat,Sun 00:00-23:59';

/** The description of an operation, and its request. */
export type Started = readonly [text: string, request: Promise<unknown>];
export type Operation = keyof Operator['operations'];

export class Operator {
  readonly client: Client;
  readonly file: StackFile;
  readonly #world: World;
  readonly #chores: readonly ChoreName[];
  /** The chores whose request has not ended. */
  readonly #requesting = new Set<ChoreName>();
  #upgrades = 0;
  #otherVersion = 0;
  /** The task that the present operation has to affect. */
  #aim: Task | undefined;

  constructor(world: World, file: StackFile, chores: readonly ChoreName[]) {
    this.#chores = chores;
    this.#world = world;
    this.client = new Client(world, 'concurrent');
    this.file = file;
  }

  /** An operation returns undefined if it does not apply now. */
  readonly operations = {
    deploy: () => {
      const { random } = this.#world;
      const { versions } = this.file;
      const keys = random.shuffled(this.file.keys).slice(0, random.between(1, 2));
      const broken = random.chance(0.35) ? keys[0] : undefined;
      // Leaving a broken version is a change of that service too.
      this.file.broken = broken === 'web' && random.chance(0.5) ? 'step' : broken;
      for (const key of keys) versions[key] += 1;
      if (random.chance(0.2)) this.file.webReplicas = random.between(2, 4);
      return this.#deploy(`deploy ${keys} broken=${this.file.broken}`);
    },
    'deploy another stack': () => {
      const labels = { [STACK_LABEL]: 'blog' };
      const spec = serviceSpec('blog_db', `db:${++this.#otherVersion}`, { labels });
      return [
        'deploy another stack with downtime',
        this.client.deploy([spec], { stack: 'blog', allowDowntime: true }),
      ];
    },
    'allow downtime': () => {
      const { spec } =
        [...this.#world.store.sorted('service')].find(
          ({ updateStatus }) => updateStatus?.state === 'updating',
        ) ?? {};
      return (
        spec && [
          `allow downtime for ${spec.name}`,
          this.client.update(spec.name, (live) => live, { serviceAction: 'allow-downtime' }),
        ]
      );
    },
    preempt: () => {
      const present = this.client.service(URGENT);
      if (present) return [`remove ${URGENT}`, this.client.remove('service', present.id)];
      const spec = serviceSpec(URGENT, 'urgent:1', {
        replicas: 4,
        labels: { 'shoal.place-priority': '10', 'shoal.place-displaces': '10' },
        task: { resources: { reservations: { memoryBytes: 8 * 2 ** 30 } } },
      });
      return [`create ${URGENT}`, this.client.create('service', spec)];
    },
    'change load': () => {
      const { outside, random } = this.#world;
      outside.queueLength = random.between(1, 3);
      return undefined;
    },
    'retire node': () => {
      const id = this.#nodeId();
      const { [RETIRED_LABEL]: present, ...labels } =
        this.#world.store.get('node', id)?.spec?.labels ?? {};
      return [
        `toggle the label ${RETIRED_LABEL} of ${id}`,
        this.client.updateNode(id, {
          labels: present ? labels : { ...labels, [RETIRED_LABEL]: 'true' },
        }),
      ];
    },
    rename: () => {
      const key = this.#world.random.pick(['sql', 'sql', 'files'] as const);
      const { names } = this.file;
      names[key] = names[key] === key ? `${key}-new` : key;
      return this.#deploy(`rename ${key} to ${names[key]}`);
    },
    'change volume': () => this.#deploy(`deploy with the volume sql${++this.file.sqlVolume}`),
    'remove unused volume': () => {
      const world = this.#world;
      const volume = `sql${this.file.sqlVolume - 1}`;
      const specs = [
        ...[...world.store.all('service')].map(({ spec }) => spec?.task),
        ...[...world.store.all('task')]
          .filter(({ status }) => !isTerminal(status?.state ?? 0))
          .map(({ spec }) => spec),
      ];
      const isUsed = specs.some((spec) =>
        spec?.container?.mounts.some(({ source }) => source === volume),
      );
      if (isUsed || this.client.isReleasing) return undefined;
      world.removeSource(volume);
      return [`remove the volume ${volume}`, Promise.resolve()];
    },
    rollback: () => {
      const { random } = this.#world;
      const to = random.chance(0.5)
        ? 0
        : (random.pick([undefined, ...this.client.history()])?.number ?? 0);
      return [`roll back to ${to}`, this.client.rollBack({ to, timeoutMs: RELEASE_TIMEOUT_MS })];
    },
    cancel: () => [
      'cancel the release',
      this.client.callReleases((api) => api.cancel({ stack: STACK })),
    ],
    scale: () => {
      const { random } = this.#world;
      const [name, replicas] = [
        `${STACK}_${random.pick(['web', 'web', 'db'])}`,
        random.between(2, 4),
      ];
      if (replicasOf(this.client.service(name)?.spec) === undefined) return undefined;
      return [
        `scale ${name} to ${replicas}`,
        this.client.update(name, (spec) => withReplicas(spec, replicas)),
      ];
    },
    restart: () => {
      const name = this.#serviceName();
      return [`restart ${name}`, this.client.update(name, restarted)];
    },
    'change privilege': () => {
      const name = `${STACK}_web`;
      const capabilityAdd = this.client.service(name)?.spec?.task?.container?.capabilityAdd.length
        ? []
        : ['CAP_NET_ADMIN'];
      return [
        `set the capabilities of ${name} to [${capabilityAdd}]`,
        this.client.update(name, withContainer({ capabilityAdd })),
      ];
    },
    'change team': () => {
      const name = this.#serviceName();
      const team = this.client.service(name)?.spec?.labels.team === TEAM ? 'b' : TEAM;
      return [
        `give ${name} to team ${team}`,
        this.client.update(name, (spec) => ({ ...spec, labels: { ...spec.labels, team } })),
      ];
    },
    rebalance: () => {
      const name = `${STACK}_web`;
      return [
        `rebalance ${name}`,
        this.client.update(name, (spec) => spec, { serviceAction: 'rebalance', budget: 2 }),
      ];
    },
    drain: (): Started | undefined => {
      const { random, store } = this.#world;
      const drained = [...store.all('node')].filter(isDrained);
      if (drained.length >= MAX_DRAINED) return this.#activate();
      const id = this.#nodeId();
      const [withinMs, more] = [
        random.pick([0, 10_000, 600_000]),
        { keepVolumes: this.#overrides(), allowDowntime: this.#overrides() },
      ];
      return [
        `drain ${id} within ${withinMs} ms ${JSON.stringify(more)}`,
        this.client.drain(id, withinMs, more),
      ];
    },
    activate: () => this.#activate(),
    move: (): Started | undefined => {
      const { random, store } = this.#world;
      const volumes = this.#aim
        ? (this.#aim.localVolumes?.uses ?? []).map(({ name }) => name)
        : [...store.sorted('location', isCurrentVolume)].map((one) => one.volume);
      if (volumes.length === 0) return this.#aim && this.operations.drain();
      const volume = random.pick(volumes);
      // An aimed move avoids the nodes at which it would only wait.
      const free = this.#world.members.filter(({ id, isConnected }) => {
        const node = store.get('node', id);
        return id !== this.#aim?.nodeId && isConnected && !isRebooting(node) && !isDrained(node);
      });
      const others = this.#aim && free.length > 0 ? free : this.#world.members;
      const action = this.#aim || random.chance(0.85) ? 'move' : 'cancel';
      const to = random.pick(others).id;
      return [
        `${action} ${volume} to ${to}`,
        this.client.changeLocation(action, volume, to, this.#overrides()),
      ];
    },
    reboot: () => {
      if (isOpen(this.client.plan)) return this.#aim ? undefined : this.#steerPlan();
      const nodeIds = [...new Set([this.#nodeId(), this.#nodeId()])];
      const allowDowntime = this.#overrides();
      return [
        `reboot ${nodeIds} allowDowntime=${allowDowntime}`,
        this.client.startPlan('reboot', { nodeIds, force: true, allowDowntime }),
      ];
    },
    'reboot window': () => {
      const host = this.#world.host(this.#nodeId());
      for (const one of this.#world.members) {
        one.needsReboot = one === host;
        this.#world.watch(one.refresh());
      }
      return [
        `open a reboot window for ${host.id}`,
        this.client.changePlan({
          action: 'set-window',
          window: { times: EVERY_DAY, lbDelayMs: 500, timeoutMs: 20_000 },
        }),
      ];
    },
    upgrade: () => {
      if (isOpen(this.client.plan)) return this.#steerPlan();
      const version = `0.${4 + this.#upgrades++}.0`;
      return [`upgrade to ${version}`, this.client.startPlan('upgrade', { version })];
    },
    'back up': () => ['back up', this.client.backUp()],
    'remove node': () => {
      const { random, members } = this.#world;
      const workers = members.filter(({ isManager }) => !isManager);
      if (workers.length === 0) return undefined;
      const { id } = random.pick(workers);
      const force = random.chance(0.5);
      return [`remove ${id} force=${force}`, this.removeNode(id, force)];
    },
    'resize pool': () => {
      const min = this.#world.store.cluster()?.spec?.hostPool?.min
        ? 0
        : this.#world.random.between(1, 2);
      return [`keep ${min} hosts in the pool`, this.client.setPool(min)];
    },
    block: () => {
      const toggled = ({ [BLOCK_LABEL]: present, ...labels }: Record<string, string> = {}) =>
        present === undefined ? { ...labels, [BLOCK_LABEL]: 'busy' } : labels;
      const [id, name] = [this.#nodeId(), this.#serviceName()];
      if (this.#world.random.chance(0.5))
        return [
          `toggle the block of ${id}`,
          this.client.updateNode(id, {
            labels: toggled(this.#world.store.get('node', id)?.spec?.labels),
          }),
        ];
      return [
        `toggle the block of ${name}`,
        this.client.update(name, (spec) => ({ ...spec, labels: toggled(spec.labels) })),
      ];
    },
  } satisfies Record<string, () => Started | undefined>;

  /** With `aim`, the operation affects that task's node, volume or service. */
  start(operation: Operation, aim?: Task): void {
    this.#aim = aim;
    const started: Started | undefined = this.operations[operation]();
    this.#aim = undefined;
    if (started !== undefined) this.follow(operation, started);
  }

  /** Sends the next request of each chore. Returns the chores that are not done. */
  continueChores(): ChoreName[] {
    return this.#chores.filter((name) => {
      if (this.#requesting.has(name)) return true;
      const next = CHORES[name](this.#world, this.client);
      if (typeof next !== 'function') return next === 'waiting';
      this.#requesting.add(name);
      const request = next().finally(() => this.#requesting.delete(name));
      this.follow('chore', [`give work to ${name}`, request]);
      return true;
    });
  }

  /** Records a request and its result. The API can refuse any request, but an invalid one is a bug of the operator. */
  follow(operation: string, [text, request]: Started): void {
    const { journal } = this.#world;
    journal.note('operator', text);
    this.#world.watch(
      request.then(
        () => journal.count(operation),
        (error: unknown) => {
          if (!isShoalError(error) || ['internal', 'invalid-argument'].includes(error.code))
            throw error;
          journal.note('operator', `cannot ${text}: ${messageOf(error)}`);
        },
      ),
    );
  }

  /** Removes a node and shuts its host down. Nothing is allowed to block the forced removal of a node that is down. */
  async removeNode(id: string, force: boolean): Promise<void> {
    const world = this.#world;
    const isDown = () => !isUp(world.store.get('node', id));
    const wasDown = isDown();
    await this.client.remove('node', id, force).catch((error: unknown) => {
      if (force && wasDown && isDown() && isShoalError(error, 'failed-precondition'))
        world.fail(
          'blockers',
          `the forced removal of ${id}, which is down, was refused: ${error.message}`,
        );
      throw error;
    });
  }

  #deploy(text: string): Started {
    const { random } = this.#world;
    const options = {
      atomic: random.chance(0.6),
      keeps: random.chance(0.1),
      allowDowntime: random.chance(0.1),
    };
    const caller = random.chance(0.3) ? TEAM_USER : SOCKET_CALLER;
    const request = this.client.deploy(this.file.specs(), {
      ...options,
      caller,
      timeoutMs: RELEASE_TIMEOUT_MS,
    });
    return [`${text} as ${caller.name} ${JSON.stringify(options)}`, request];
  }

  /** Draws whether a request has a flag that lifts a rule. An aimed request has none. */
  #overrides(): boolean {
    return this.#aim === undefined && this.#world.random.chance(0.12);
  }

  #activate(): Started | undefined {
    const nodes = [...this.#world.store.sorted('node')].filter(
      ({ spec }) => spec?.availability !== NodeAvailability.ACTIVE,
    );
    if (nodes.length === 0) return undefined;
    const { id } = this.#world.random.pick(nodes);
    return [`activate ${id}`, this.client.activate(id)];
  }

  #steerPlan(): Started {
    const isRunning = this.client.plan?.state === 'running';
    const action = this.#world.random.pick(
      isRunning ? ['pause', 'cancel'] : ['resume', 'resume', 'cancel'],
    );
    return [`${action} the plan`, this.client.changePlan({ action })];
  }

  /** Prefers nodes with tasks, because operations on empty nodes meet no other operation. */
  #nodeId(): string {
    const { random, members } = this.#world;
    if (this.#aim) return this.#aim.nodeId;
    return random.pick(members.flatMap(({ id, tasks }) => [id, ...tasks.running.map(() => id)]));
  }

  #serviceName(): string {
    if (this.#aim) return this.#aim.serviceName;
    const names = [...this.#world.store.sorted('service')].map(({ spec }) => spec?.name ?? '');
    return this.#world.random.pick(names.filter((name) => /^(shop_|logs|media)/.test(name)));
  }
}
