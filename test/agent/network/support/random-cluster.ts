import type { LocalTask } from '../../../../agent/network/model/types.ts';
import {
  type AssignmentChange,
  type AssignmentItem,
  Assignments,
  Endpoint,
  Host,
  ServiceVip,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Random, randomInt } from '../../../../shared/random.ts';

const [INGRESS, APP, SPARE] = ['ingress0', 'app00000', 'spare000'];
/** The index of a network is the third byte of its addresses. Only `app` has policies, and `spare` comes and goes. */
const NETWORKS = [INGRESS, APP, SPARE];
const SERVICES = ['a', 'b', 'c', 'd'];
const NODES = ['node1', 'node2', 'node3', 'node4', 'node5'];
const TASKS = Array.from({ length: 14 }, (_, i) => `t${i}`);
/** Services and tasks draw their names and addresses from small pools, so that they often collide. */
export const NAMES = ['a', 'b', 'c', 'd', 'Alias', 'tasks.a', 'box0', 'box1', 't1', 't2'];
export const LAST_BYTES = Array.from({ length: 24 }, (_, i) => i + 2);

const addressesOf = (networkId: string, last: number) => {
  const index = NETWORKS.indexOf(networkId);
  const address6 = networkId === SPARE ? undefined : `fd8${index}::${last}`;
  return { address: `10.88.${index}.${last}`, address6 };
};

const localTask = (index: number, networks: string[], port?: number): LocalTask => ({
  taskId: `local${index}`,
  serviceId: SERVICES[index] ?? '',
  hostname: `box${index}`,
  attachments: networks.map((networkId) => {
    const { address, address6 } = addressesOf(networkId, 10 + index);
    return { networkId, address: `${address}/24`, address6: `${address6}/64` };
  }),
  hostPorts: (port === undefined ? [] : [port]).map((publishedPort) => ({
    name: '',
    protocol: 'udp',
    targetPort: 53,
    publishedPort,
    publishMode: 'host',
  })),
});

export const LOCAL_TASKS = [
  localTask(0, [APP]),
  localTask(1, [APP, INGRESS], 9001),
  localTask(2, [APP], 9002),
  localTask(3, [], 9003),
];

/** Generates the assignments of `node1` in a cluster whose networks, services, tasks and hosts change at random. */
export class RandomCluster {
  readonly #random: Random;
  readonly #underlay: string;
  readonly #items = new Map<string, AssignmentItem>();
  #changes: AssignmentChange[] = [];
  #revision = 0;

  /** `underlay` is the first three bytes of the hosts' addresses. */
  constructor(random: Random, underlay: string) {
    this.#random = random;
    this.#underlay = underlay;
    for (const id of NETWORKS) this.#setNetwork(id, false);
    for (let i = 0; i < 60; i++) this.#change();
  }

  complete(): Assignments {
    const changes = [...this.#items].map(([key, item]) => ({ key, item }));
    return { ...Assignments.create(), complete: true, revision: ++this.#revision, changes };
  }

  /** Changes a few items, and returns the message that describes the changes. */
  next(): Assignments {
    this.#changes = [];
    for (let left = this.#pick([1, 1, 2, 6]); left > 0; left--) this.#change();
    return { ...Assignments.create(), revision: ++this.#revision, changes: this.#changes };
  }

  #change(): void {
    const kind = randomInt(this.#random, 0, 20);
    const networkId = this.#pick([INGRESS, INGRESS, APP, APP, SPARE]);
    if (kind < 10) this.#changeEndpoint(networkId);
    else if (kind < 15) this.#changeService(networkId);
    else if (kind < 19) this.#changeHost();
    else if (this.#oneIn(2)) this.#set(`network/${SPARE}`, undefined);
    else this.#setNetwork(networkId, this.#oneIn(2));
  }

  #setNetwork(id: string, isGrown: boolean): void {
    const { address, address6 } = addressesOf(id, 0);
    const index = NETWORKS.indexOf(id);
    // Only `spare` grows, because the plan of a running task keeps the subnets that a network once had.
    const subnets = [`${address}/24`, address6 && `${address6}/64`];
    if (isGrown && id === SPARE) subnets.push('10.89.0.0/22');
    const value = Network.fromPartial({
      id,
      vni: 4096 + index,
      ipam: subnets.flatMap((subnet) => (subnet ? [{ subnet }] : [])),
      spec: { name: id, driver: 'overlay', ingress: id === INGRESS },
    });
    this.#set(`network/${id}`, { $case: 'network', value });
  }

  #changeHost(): void {
    const nodeId = this.#pick(NODES);
    const last = nodeId === 'node1' ? 1 : randomInt(this.#random, 1, 7);
    const value = Host.fromPartial({
      nodeId,
      dataPathAddress: this.#oneIn(12) ? 'fd00::2' : `${this.#underlay}.${last}`,
      overlayMtu: this.#oneIn(12) ? 1400 : 1450,
    });
    this.#set(`host/${nodeId}`, this.#oneIn(5) ? undefined : { $case: 'host', value });
  }

  #changeService(networkId: string): void {
    const serviceId = this.#pick(SERVICES);
    const key = `vip/${networkId}/${serviceId}`;
    if (this.#oneIn(5)) {
      this.#set(key, undefined);
      // The policy of a removed service lasts while it has tasks, which a full plan cannot reproduce.
      for (const [each, { item }] of networkId === APP ? this.#items : []) {
        if (item?.$case !== 'endpoint' || item.value.networkId !== APP) continue;
        if (item.value.serviceId === serviceId) this.#set(each, undefined);
      }
      return;
    }
    const port = () => ({
      protocol: this.#pick(['tcp', 'udp']),
      publishedPort: randomInt(this.#random, 8000, 8004),
      targetPort: this.#pick([80, 81]),
      publishMode: 'ingress',
    });
    const isGuarded = networkId === APP && this.#oneIn(2);
    const value = ServiceVip.fromPartial({
      networkId,
      serviceId,
      serviceName: this.#oneIn(4) ? this.#pick(SERVICES) : serviceId,
      ...(!this.#oneIn(5) && addressesOf(networkId, randomInt(this.#random, 2, 9))),
      aliases: this.#oneIn(3) ? [this.#pick(NAMES)] : [],
      hold: this.#oneIn(2),
      reachesStarting: networkId !== INGRESS && this.#oneIn(2),
      ports: networkId === INGRESS ? [port(), port()].slice(this.#pick([0, 1, 1, 2])) : [],
      http: networkId === INGRESS && this.#oneIn(2) ? { ports: [8080] } : undefined,
      allowFrom: isGuarded ? { services: SERVICES.filter(() => this.#oneIn(2)) } : undefined,
    });
    this.#set(key, { $case: 'vip', value });
  }

  #changeEndpoint(networkId: string): void {
    const [taskId, serviceId] = [this.#pick(TASKS), this.#pick(SERVICES)];
    const value = Endpoint.fromPartial({
      networkId,
      taskId,
      serviceId,
      nodeId: this.#pick(NODES),
      ...addressesOf(networkId, randomInt(this.#random, 10, 26)),
      name: taskId,
      ready: !this.#oneIn(3),
      starting: this.#oneIn(2),
      hostNames: this.#oneIn(3) ? [this.#pick(NAMES)] : [],
    });
    const isOrphan = networkId === APP && !this.#items.has(`vip/${APP}/${serviceId}`);
    const item = { $case: 'endpoint', value } as const;
    this.#set(`endpoint/${networkId}/${taskId}`, isOrphan || this.#oneIn(4) ? undefined : item);
  }

  #set(key: string, value: AssignmentItem['item']): void {
    const item = value && { item: value };
    if (item === undefined) this.#items.delete(key);
    else this.#items.set(key, item);
    this.#changes.push({ key, item });
  }

  #oneIn(count: number): boolean {
    return randomInt(this.#random, 0, count) === 0;
  }

  #pick<T>(values: readonly T[]): T {
    return values[randomInt(this.#random, 0, values.length)] as T;
  }
}
