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
import type { Manager } from './manager.ts';
import { Inbox, Wire } from './wire.ts';
import { Process, type World } from './world.ts';

export type AgentDeps = Readonly<{
  world: World;
  managers: readonly Manager[];
  witness: Witness;
  usesTopics: boolean;
}>;

/** One node's production session and task runners, with simulated containers. */
export class Agent {
  readonly host: string;
  readonly containers: Containers;
  /** The keys of the assignments that the agent has received. */
  readonly assignedKeys = new Set<string>();
  readonly #description: NodeDescription;
  readonly #deps: AgentDeps;
  #process: Process | undefined;
  #saved: Assignments | undefined;

  constructor(description: NodeDescription, deps: AgentDeps) {
    this.host = description.hostname;
    this.containers = new Containers(deps.world, deps.witness);
    this.#description = description;
    this.#deps = deps;
  }

  start(): void {
    const { world, managers } = this.#deps;
    const clock = new Process(world, this.host);
    this.#process = clock;
    const random = world.random.fork();
    const members = managers.map(({ member }) => member);
    const directory = new ManagerDirectory(this.host, members, random);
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
      },
      clock,
      random,
      log: world.logOf(this.host),
      description: this.#description,
      address: this.#description.dataPathAddress,
    });
    const tasks = this.#taskManager(clock, session);
    world.watch(
      this.host,
      tasks.adopt().then(() => session.start()),
    );
  }

  /** Kills only the daemon. Its containers keep running. */
  crash(): void {
    this.#process?.kill();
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
      pendingInput: async () => 'none',
      isEmpty: async () => false,
      health: new HealthStore(),
      hostNames: async () => ({ resolvConf: '', hosts: '' }),
      host: { nodeId: hostname, hostname, architecture: 'x86_64', os: 'linux', address },
      file: {
        load: async () => this.#saved,
        save: async (assignments) => {
          this.#saved = assignments;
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

  /** Removes the request for topic frames from the hello of an agent that uses the older protocol. */
  #asSent({ message }: AgentMessage): AgentMessage {
    if (this.#deps.usesTopics || message?.$case !== 'hello') return { message };
    return { message: { ...message, value: { ...message.value, topics: undefined } } };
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
        const answers = serving.dispatcher.session(this.host, requests, end.signal, peer);
        for await (const bytes of answers) {
          down.send(() => messages.put(ManagerMessage.decode(bytes)));
        }
      } catch (error) {
        if (!isShoalError(error)) throw error;
      }
      down.send(() => messages.close());
    };
    up.send(() => world.watch(target, serve()));
    return {
      messages,
      send: async (message) => up.send(() => requests.put(this.#asSent(message))),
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
