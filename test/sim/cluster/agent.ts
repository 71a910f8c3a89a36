import type {
  IncarnationKeeper,
  SavedIncarnation,
} from '../../../agent/cluster/node/incarnation.ts';
import type { ManagerLink, SessionStream } from '../../../agent/cluster/session/link.ts';
import { ManagerDirectory } from '../../../agent/cluster/session/managers.ts';
import { AgentSession } from '../../../agent/cluster/session/session.ts';
import { TaskManager } from '../../../agent/cluster/task/manager.ts';
import { HealthStore } from '../../../agent/containers/common/health-store.ts';
import { VolumeClaims } from '../../../agent/containers/common/volume-claims.ts';
import type { Images } from '../../../agent/image/types.ts';
import type { DataPlane } from '../../../agent/network/model/types.ts';
import { sleep } from '../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import {
  type AgentMessage,
  type Assignments,
  ManagerMessage,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { FakeDataPlane, IMAGE } from '../../agent/cluster/task/fakes.ts';
import { fakeHostNetworks } from '../../support/fake-bridge-kernel.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { Containers, type Witness } from './containers.ts';
import { leaderOf, type Manager, type Serving } from './manager.ts';
import { call, Inbox, Wire } from './wire.ts';
import { Process, type World } from './world.ts';

export type AgentDeps = Readonly<{
  world: World;
  managers: readonly Manager[];
  witness: Witness;
}>;

/** The contents of a snapshot or a clone of a server. */
export type AgentDisk = Readonly<{ assignments?: Assignments; incarnation?: SavedIncarnation }>;

const COUNTER_MS = 10_000;
const CALL_MS = 3_000;

/** One server's production session and task runners, with simulated containers. */
export class Agent {
  /** The server's name on the network. It differs from the node's id only on a clone. */
  readonly host: string;
  readonly nodeId: string;
  readonly containers: Containers;
  /** The keys of the assignments that the agent has received. */
  readonly assignedKeys = new Set<string>();
  disk: AgentDisk = {};
  readonly #description: NodeDescription;
  readonly #deps: AgentDeps;
  #process: Process | undefined;
  #boots = 0;

  constructor(description: NodeDescription, deps: AgentDeps, host = description.hostname) {
    this.host = host;
    this.nodeId = description.hostname;
    this.containers = new Containers(deps.world, deps.witness);
    this.#description = description;
    this.#deps = deps;
  }

  start(): void {
    this.#process = new Process(this.#deps.world, this.host);
    this.#deps.world.watch(this.host, this.#resume(this.#process));
  }

  /** Kills only the daemon. Its containers keep running. */
  crash(): void {
    this.#process?.kill();
  }

  powerOff(): void {
    this.crash();
    this.containers.killAll();
    this.#boots += 1;
  }

  /** Returns another server with a copy of this one's disk. */
  clone(): Agent {
    const clone = new Agent(this.#description, this.#deps, `${this.host}-clone`);
    clone.disk = this.disk;
    clone.containers.copyFrom(this.containers);
    return clone;
  }

  /** Follows `NodeMembership.resume`. */
  async #resume(clock: Process): Promise<void> {
    const { world } = this.#deps;
    const { signal } = new AbortController();
    const keeper = this.#keeper(clock);
    const verdict = await keeper.check(signal);
    if (verdict === 'clone') {
      this.containers.killAll();
      return keeper.announceClone(this.host, '', signal);
    }
    if (verdict === 'rejoin') await keeper.rejoined();
    let refusal = Promise.withResolvers<void>();
    const { session, tasks } = this.#member(clock, () => refusal.resolve());
    await tasks.adopt();
    const refused = () => {
      refusal = Promise.withResolvers();
      return refusal.promise;
    };
    const onAdmitted = () => {
      session.describe({ ...this.#description, incarnation: keeper.report });
      session.start();
    };
    const watch = { intervalMs: () => COUNTER_MS, refused, onAdmitted, clock };
    await world.code.watchIncarnation(keeper, watch, signal);
    this.crash();
    this.start();
  }

  #keeper(clock: Process): IncarnationKeeper {
    const { world, managers } = this.#deps;
    const { nodeId } = this;
    const ask = async <T>(manager: Manager | undefined, serve: (one: Serving) => Promise<T>) => {
      const serving = manager?.serving;
      if (serving === undefined) throw new ShoalError('unavailable', 'the manager is down');
      return call(world, [clock, serving.process], CALL_MS, () => serve(serving));
    };
    return new world.code.IncarnationKeeper({
      nodeId,
      bootId: `${this.host}/${this.#boots}`,
      saved: this.disk.incarnation,
      save: async (incarnation) => {
        this.disk = { ...this.disk, incarnation };
        await sleep(clock, 1);
      },
      targets: () => managers.map(({ host }) => host),
      checkIn: (target, request) =>
        ask(
          managers.find(({ host }) => host === target),
          async ({ dispatcher }) => ({ ...dispatcher.checkIn(nodeId, request), callerAddress: '' }),
        ),
      report: (request, signal) =>
        ask(leaderOf(managers), (leader) => {
          const deps = { ...leader, clock: leader.process, random: world.random };
          return world.code.recordCopiedDisk(deps, nodeId, request, signal);
        }),
      clock,
      log: world.logOf(this.host),
    });
  }

  #member(clock: Process, superseded: () => void) {
    const { world, managers } = this.#deps;
    const random = world.random.fork();
    const members = managers.map(({ member }) => member);
    const directory = new ManagerDirectory(this.nodeId, members, random);
    directory.setLocal(members.find(({ nodeId }) => nodeId === this.host)?.address);
    const session: AgentSession = new AgentSession({
      link: { open: (target) => this.#open(clock, target) } as ManagerLink,
      managers: directory,
      handler: {
        assignments: (change) => {
          this.#recordKeys(change);
          tasks.assignments(change);
          session.applied(change.revision);
        },
        seen: (atMs) => tasks.seen(atMs),
        update: () => undefined,
        logs: () => undefined,
        connected: () => undefined,
        superseded,
      },
      clock,
      random,
      log: world.logOf(this.host),
      description: this.#description,
      address: this.#description.dataPathAddress,
    });
    const tasks = this.#taskManager(clock, session);
    return { session, tasks };
  }

  #recordKeys({ complete, changes }: Assignments): void {
    if (complete) this.assignedKeys.clear();
    for (const { key, item } of changes) {
      if (item === undefined) this.assignedKeys.delete(key);
      else this.assignedKeys.add(key);
    }
  }

  #taskManager(clock: Process, session: AgentSession): TaskManager {
    const { world } = this.#deps;
    const { hostname, dataPathAddress: address } = this.#description;
    const images: Pick<Images, 'ensure' | 'get'> = {
      ensure: async (name) => {
        await sleep(clock, world.random.pick([1, 1, 100, 1_500]));
        if (name.startsWith('missing')) throw new ShoalError('not-found', `No such image: ${name}`);
        return IMAGE;
      },
      get: async () => IMAGE,
    };
    return new TaskManager({
      hostNetworks: fakeHostNetworks(),
      runtime: this.containers.runtimeFor(clock),
      images: images as Images,
      gate: { admit: async () => undefined },
      dataPlane: partialFake<DataPlane>(new FakeDataPlane()),
      volumes: {
        ensure: async (name) => ({ name, mountpoint: name }),
        removeAnonymous: async () => undefined,
      },
      volumeClaims: new VolumeClaims(),
      portReader: () => async () => new Set(['80/tcp']),
      checkPort: async () => 'responded',
      pendingInput: async () => 'none',
      isEmpty: async () => false,
      hasNewFiles: async () => false,
      openFiles: async () => [],
      health: new HealthStore(),
      hostNames: async () => ({ resolvConf: '', hosts: '' }),
      host: { nodeId: hostname, hostname, architecture: 'x86_64', os: 'linux', address },
      file: {
        load: async () => this.disk.assignments,
        save: async (assignments) => {
          this.disk = { ...this.disk, assignments };
        },
        append: async () => false,
      },
      newContainerId: () => newId(world.random),
      registryAuth: () => undefined,
      report: (taskId, status) => session.report({ taskId, status }),
      clock,
      log: world.logOf(hostname),
    });
  }

  #open(process: Process, target: string): SessionStream {
    const { world, managers } = this.#deps;
    const serving = managers.find(({ member }) => member.address === target)?.serving;
    const messages = new Inbox<ManagerMessage>();
    if (serving === undefined) {
      return { messages, send: async () => undefined, cancel: () => messages.close() };
    }
    const up = new Wire(world, process, serving.process);
    const down = new Wire(world, serving.process, process);
    const requests = new Inbox<AgentMessage>();
    const end = new AbortController();
    const peer = serving.process.host === this.host ? undefined : this.host;
    const serve = async () => {
      try {
        const answers = serving.dispatcher.session(this.nodeId, requests, end.signal, peer);
        for await (const bytes of answers) {
          down.send(() => messages.put(ManagerMessage.decode(bytes)));
        }
      } catch (error) {
        if (!isShoalError(error)) throw error;
        return down.send(() => messages.close(error));
      }
      down.send(() => messages.close());
    };
    up.send(() => world.watch(target, serve()));
    return {
      messages,
      send: async (message) => up.send(() => requests.put(message)),
      cancel: () => {
        messages.close();
        up.send(() => {
          end.abort();
          requests.close();
        });
      },
    };
  }
}
