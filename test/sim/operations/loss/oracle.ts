// Compares the answer with what the loss of a host does. The facts come from the hosts, and not from the rules under test.

import type { LossSource } from '../../../../manager/problems/server-loss.ts';
import { LOSS_CAUSES } from '../../../../shared/docker/api/server-loss.ts';
import { NodeAvailability, type ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StackServerLoss } from '../../../../shared/gen/shoal/v1/operations.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { isOpenPhase } from '../../../../shared/model/volume/replacement.ts';
import { isLive } from '../oracle/facts.ts';
import type { Machine } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import { storageNames } from '../world/mounts.ts';
import { publicAddressOf } from '../world/zone.ts';
import type { OnlyCopy } from './programs.ts';
import { PEER } from './specs.ts';
import type { Scene } from './states.ts';

const SETTLE_MS = 75_000;
/** A further wait before a service counts as stopped without a warning. Replacements are delayed if most nodes are down. */
const PATIENCE_MS = 600_000;
/** The hosts report slightly less than their tasks use. */
const MEASUREMENT_ERROR = 0.1;
/** These reasons do not say that a service may stop. */
const HARMLESS: readonly string[] = [
  ...LOSS_CAUSES,
  'data-expected',
  'files-unsearched',
  'not-measured',
  'may-not-fit',
  'does-not-fit',
];

export class LossOracle {
  readonly #scene: Scene;

  constructor(scene: Scene) {
    this.#scene = scene;
    scene.world.observers.push({
      deleting: (host) => {
        for (const { name } of this.#dataOn(host).filter(({ kind }) => kind !== 'files'))
          scene.world.fail('loss', `node autoscaling has deleted ${name} with ${host.id}`);
      },
    });
  }

  /** Cuts the power of a host, and reports a violation for each effect that the answer has not announced. */
  async lose(host: Host, answer: StackServerLoss | undefined, source: LossSource): Promise<void> {
    const { world, client } = this.#scene;
    const { servers = [], reasons = [], survives = false } = answer ?? {};
    const { services = [], data = [] } = servers.find(({ nodeId }) => nodeId === host.id) ?? {};
    const ofNode = world.code
      .nodeLossesOf(source)(host.id)
      .services.filter((name) => name !== PEER);
    // A stack that runs nothing and has no data gets no answer. The answer for a node reads only its stored report.
    const stored = world.store.get('node', host.id)?.description?.contents;
    if (answer && sameValue(stored, world.contentsOf(host)) && ofNode.join() !== services.join())
      world.fail('loss', `the answer for ${host.id} names ${ofNode}, and not ${services}`);
    const doubts = reasons.filter(
      ({ code, nodeId }) => !HARMLESS.includes(code) && ['', host.id].includes(nodeId),
    );
    const isDoubted = (name: string) => doubts.some(({ service }) => ['', name].includes(service));

    const lost = this.#dataOn(host).filter(({ service }) => service !== PEER);
    for (const { name, service, holders } of lost) {
      const isAnnounced = holders.some(({ kind, name: own }) => {
        const subject = kind === 'anonymous' ? 'an anonymous volume' : own;
        const shown = kind === 'files' || kind === 'anonymous' ? `${subject} in ${service}` : own;
        return data.includes(shown) || doubts.some(({ storage }) => storage === own);
      });
      if (!isAnnounced) world.fail('loss', `the loss of ${name} on ${host.id} was not announced`);
    }

    const specs = this.#scene.specs
      .flatMap(({ name }) => client.service(name)?.spec ?? [])
      .filter((spec) => !spec.mode?.$case.endsWith('Job') && replicasOf(spec) !== 0);
    const serving = specs.filter((spec) => this.#serves(spec));
    const lasting = serving.filter((spec) => !this.#endsWithDrain(spec, host));
    const promised = (survives ? specs : lasting).filter(
      ({ name }) => !services.includes(name) && !isDoubted(name) && !this.#isConverted(name),
    );
    host.die();
    await world.run(SETTLE_MS);
    for (const { name } of specs) this.#checkFailover(name);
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
    if (survives) this.#checkMemory();
  }

  /** A service without data can wait for capacity or for a node that meets its rules, but never for a volume or a host path. */
  #checkFailover(name: string): void {
    const { world, client, programs } = this.#scene;
    if (!programs.isStateless(name) || world.leader === undefined) return;
    for (const { nodeId, status } of client.tasks(name).filter(isLive))
      if (nodeId === '' && /is on n\d+, which/.test(status?.err ?? ''))
        world.fail('loss', `${name} has no data, but does not fail over: ${status?.err}`);
  }

  /** Reports whether the operator's conversion of a volume is about to stop a service, whose rules may then allow no node. */
  #isConverted(name: string): boolean {
    const { world, client } = this.#scene;
    const names = client.tasks(name).flatMap(storageNames);
    return (world.store.cluster()?.volumeReplacements ?? []).some(
      ({ phase, volumes }) =>
        isOpenPhase(phase) && volumes.some(({ volume }) => names.includes(volume)),
    );
  }

  /** Reports whether the drain of another host is about to stop a service whose new tasks already find no node. */
  #endsWithDrain({ name }: ServiceSpec, lost: Host): boolean {
    const { world, client } = this.#scene;
    const isDrained = (id: string) =>
      id !== lost.id && world.store.get('node', id)?.spec?.availability === NodeAvailability.DRAIN;
    return (
      client.nodesOf(name).every(isDrained) &&
      client.tasks(name).some(({ nodeId }) => nodeId === '')
    );
  }

  /** Returns the data that no other running host has. The members of a group copy their data to each other. */
  #dataOn(host: Machine): OnlyCopy[] {
    const { client, specs, programs } = this.#scene;
    const isCopied = ({ service }: OnlyCopy) =>
      specs
        .filter((other) => areMembers(other, client.service(service)?.spec))
        .some(({ name }) => client.nodesOf(name).some((nodeId) => nodeId !== host.id));
    return programs.onlyOn(host).filter((one) => !isCopied(one));
  }

  /** Reports whether a service has a ready task, its group a majority, its peer a ready task, and its route a working address. */
  #serves(spec: ServiceSpec): boolean {
    const { world, client, specs } = this.#scene;
    const members = specs
      .flatMap(({ name }) => client.service(name)?.spec ?? [])
      .filter((other) => areMembers(spec, other));
    const size = members.reduce((sum, one) => sum + (replicasOf(one) ?? 0), 0);
    const ready = (members.length > 0 ? members : [spec]).flatMap(({ name }) => client.ready(name));
    if (ready.length <= (size > 2 ? size / 2 : 0)) return false;
    const peer = this.#scene.programs.peers.get(spec.name);
    if (peer !== undefined && client.ready(peer).length === 0) return false;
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
