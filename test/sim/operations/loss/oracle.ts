// Compares the answer with what the loss of a host does. The facts come from the hosts, and not from the rules under test.
import { type LossSource, nodeLossesOf } from '../../../../manager/problems/server-loss.ts';
import type { ServiceSpec, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StackServerLoss } from '../../../../shared/gen/shoal/v1/operations.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import type { Host } from '../world/host.ts';
import { publicAddressOf } from '../world/zone.ts';
import type { Scene } from './states.ts';

const SETTLE_MS = 75_000;
/** A further wait before a service counts as stopped without a warning. Replacements are delayed if most nodes are down. */
const PATIENCE_MS = 600_000;
/** The hosts report slightly less than their tasks use. */
const MEASUREMENT_ERROR = 0.1;
/** The answer has at most this many doubts, so a full list can lack one. */
const MAX_DOUBTS = 3;

type Data = Readonly<{ service: string; name: string; nodeId: string }>;

export class LossOracle {
  readonly #scene: Scene;
  /** The node on which each slot has last started with local data. */
  readonly #written = new Map<string, Data>();

  constructor(scene: Scene) {
    this.#scene = scene;
    scene.world.observers.push({
      starting: ({ id: nodeId }, task) => {
        const [service, name] = [task.serviceName, writtenBy(task)];
        const key = `${service}/${task.slot || nodeId}`;
        if (name === undefined) this.#written.delete(key);
        else this.#written.set(key, { service, name, nodeId });
      },
    });
  }

  /** Cuts the power of a host, and reports a violation for each effect that the answer has not announced. */
  async lose(host: Host, answer: StackServerLoss | undefined, source: LossSource): Promise<void> {
    const { world, client } = this.#scene;
    const { servers = [], doubts = [], memory } = answer ?? {};
    const { services = [], data = [] } = servers.find(({ nodeId }) => nodeId === host.id) ?? {};
    const ofNode = nodeLossesOf(source)(host.id);
    if (ofNode.services.join() !== services.join())
      world.fail('loss', `the answer for ${host.id} names ${ofNode.services}, and not ${services}`);
    const isDoubted = (key: string) =>
      doubts.length === MAX_DOUBTS ||
      doubts.some((text) => new RegExp(`[-_/]${key}\\b|\\b${key}\\.|quorum|preempt`).test(text));

    const lost = this.#dataOn(host);
    for (const { name } of lost) {
      const isNamed = (one: string) => one.startsWith(name);
      const isUnknown = doubts.length === MAX_DOUBTS || doubts.some((text) => text.includes(name));
      if (!data.some(isNamed) && !isUnknown)
        world.fail('loss', `the loss of ${name} on ${host.id} was not announced`);
    }

    const specs = this.#scene.specs
      .flatMap(({ name }) => client.service(name)?.spec ?? [])
      .filter((spec) => !spec.mode?.$case.endsWith('Job') && replicasOf(spec) !== 0);
    const serving = specs.filter((spec) => this.#serves(spec));
    const isSafe = servers.length + doubts.length === 0 && memory === 'fits';
    const promised = (isSafe ? specs : serving).filter(
      ({ name }) => !services.includes(name) && !isDoubted(name.slice(-1)),
    );
    host.die();
    await world.run(SETTLE_MS);
    await world.reaches(() => promised.every((spec) => this.#serves(spec)), PATIENCE_MS, 5_000);
    for (const spec of promised.filter((one) => !this.#serves(one)))
      if (!services.some((name) => areMembers(spec, client.service(name)?.spec)))
        world.fail('loss', `${spec.name} has stopped with ${host.id}, which was not announced`);
    for (const spec of serving.filter(({ name }) => services.includes(name))) {
      // A service that restarts without its only data does not continue either.
      const isRight = !this.#serves(spec) || lost.some(({ service }) => service === spec.name);
      world.journal.count(isRight ? 'right warning' : 'needless warning');
      if (!isRight) world.journal.note('needless', spec.name);
    }
    if (isSafe) this.#checkMemory();
  }

  /** Returns the data that no other running host has. The members of a group copy their data to each other. */
  #dataOn({ id }: Host): Data[] {
    const { world, client, specs } = this.#scene;
    const isCopied = ({ service }: Data) =>
      specs
        .filter((other) => areMembers(other, client.service(service)?.spec))
        .some(({ name }) => client.nodesOf(name).some((nodeId) => nodeId !== id));
    const isHere = ({ name, nodeId, service }: Data) => {
      // A transfer can have finished since the task started.
      const record = world.store.byKey('location', 'volume', name)[0];
      const slots = [...this.#written.values()].filter((one) => one.service === service).length;
      const replicas = replicasOf(client.service(service)?.spec);
      const isSingle = replicas === 1 || (replicas === 0 && slots === 1);
      if (world.store.byName('volume', name)?.replication?.formatted && !record?.nodeId)
        return false;
      return ((isSingle && record?.nodeId) || nodeId) === id;
    };
    const local = [...this.#written.values()].filter((one) => isHere(one) && !isCopied(one));
    const copies = specs.flatMap(({ name: service }) =>
      (client.service(service)?.spec?.task?.container?.mounts ?? []).flatMap(
        ({ source: name, volume }) => {
          const { current = [] } =
            (volume?.driver && world.store.byName('volume', name)?.replication) || {};
          const alive = current.filter((nodeId) => world.host(nodeId).isOn);
          return alive.join() === id ? [{ service, name, nodeId: id }] : [];
        },
      ),
    );
    return [...local, ...copies];
  }

  /** Reports whether a service has a ready task, its group a majority, and its route a working address. */
  #serves(spec: ServiceSpec): boolean {
    const { world, client, specs } = this.#scene;
    const members = specs
      .flatMap(({ name }) => client.service(name)?.spec ?? [])
      .filter((other) => areMembers(spec, other));
    const size = members.reduce((sum, one) => sum + (replicasOf(one) ?? 0), 0);
    const ready = (members.length > 0 ? members : [spec]).flatMap(({ name }) => client.ready(name));
    if (ready.length <= (size > 2 ? size / 2 : 0)) return false;
    const route = spec.labels['shoal.http.host'];
    if (route === undefined) return true;
    const { httpIngress, dns } = world.store.cluster()?.spec ?? {};
    const proxies = world.hosts
      .filter(
        ({ id, isOn }) => isOn && (httpIngress?.constraints ?? []).every((one) => one.endsWith(id)),
      )
      .map(({ id }) => publicAddressOf(id));
    const addresses = dns?.provider ? world.zone.addressesOf(route) : proxies;
    return addresses.length > 0 && addresses.every((address) => proxies.includes(address));
  }

  #checkMemory(): void {
    const { world } = this.#scene;
    for (const { id, tasks, description } of world.hosts) {
      const sizes = tasks.running.map(({ serviceName }) => world.usage.bytes.get(serviceName) ?? 0);
      const usedBytes = sizes.reduce((sum, bytes) => sum + bytes, 0) * (1 - MEASUREMENT_ERROR);
      if (usedBytes > (description.resources?.memoryBytes ?? 0))
        world.fail('loss', `${id} lacks memory, although the stack was said to fit`);
    }
  }
}

function areMembers(one: ServiceSpec, other: ServiceSpec | undefined): boolean {
  const group = one.labels[AVAILABILITY_GROUP_LABEL];
  return group !== undefined && group === other?.labels[AVAILABILITY_GROUP_LABEL];
}

/** Returns the local volume or the path that a task writes to. A template of the node is cut off. */
function writtenBy({ spec, slot, jobIteration }: Task): string | undefined {
  // The templates of a job count its slots from 0. Without a slot, the template stands for the node.
  const index = slot === 0 ? '' : slot - Number(jobIteration !== undefined);
  const { source = '', readOnly, volume } = spec?.container?.mounts[0] ?? {};
  const name = volume?.driverOptions.device ?? source.replace('{{.Task.Slot}}', String(index));
  const isLocal = /^(data|replicated|\/srv)/.test(name) && !readOnly && !volume?.driver;
  return isLocal ? name.replace('{{.Node.ID}}', '') : undefined;
}
