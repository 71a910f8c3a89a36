import assert from 'node:assert/strict';
import test from 'ava';
import { AssignmentSet, viewUpdateOf } from '../../../../agent/cluster/task/assignment-set.ts';
import { Directory } from '../../../../agent/network/dns/directory.ts';
import { type Changes, diff } from '../../../../agent/network/kernel/diff.ts';
import type { Namespace } from '../../../../agent/network/kernel/kernel.ts';
import type { NamespaceState, TableState } from '../../../../agent/network/kernel/state.ts';
import type { LocalTask } from '../../../../agent/network/model/types.ts';
import type { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { NetworkController } from '../../../../agent/network/overlay/data-plane.ts';
import { type Assignments, Endpoint, Host } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { silentLog } from '../../../../shared/log.ts';
import { randomInt } from '../../../../shared/random.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import fc from '../../../support/properties.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { ModelKernel, ModelNamespace, NO_ENCRYPTION } from '../support/model-kernel.ts';
import { LAST_BYTES, LOCAL_TASKS, NAMES, RandomCluster } from '../support/random-cluster.ts';
import { decodeView } from '../support/views.ts';

const STEPS = 8;

/** Adds IPv6 tables to the model, and records the applied changes. */
class DualStackKernel extends ModelKernel {
  readonly applied: { name: Namespace; changes: Changes }[] = [];
  readonly #tables6 = new WeakMap<ModelNamespace, ModelNamespace>();

  state(name: Namespace): NamespaceState {
    const space = this.space(name);
    return { ...space.state(), table6: this.#tables6.get(space)?.state().table };
  }

  override async dump(name: Namespace): Promise<NamespaceState> {
    return this.state(name);
  }

  override async apply(name: Namespace, changes: Changes, texts: readonly string[]): Promise<void> {
    const isIpv6 = (text: string) => /^(table|\w+ element) ip6 /.test(text);
    await super.apply(
      name,
      changes,
      texts.filter((text) => !isIpv6(text)),
    );
    const table6 = this.#tables6.get(this.space(name)) ?? new ModelNamespace();
    this.#tables6.set(this.space(name), table6);
    for (const text of texts.filter(isIpv6)) table6.nft(text);
    this.applied.push({ name, changes });
  }
}

class ModelHost {
  readonly kernel = new DualStackKernel();
  readonly clock = new ManualClock();
  readonly set = new AssignmentSet();
  readonly directory = new Directory();
  readonly faults: string[] = [];
  view: ViewIndex | undefined;
  readonly plane = new NetworkController({
    nodeId: 'node1',
    hostAddress: '192.0.2.1',
    kernel: this.kernel,
    ports: { hold: async (_protocol, port) => ({ port, release: async () => undefined }) },
    clock: this.clock,
    log: silentLog,
    egressPool: '172.26.0.0/29',
    hostNamespace: '1',
    netnsDir: '/run/netns',
    encryption: NO_ENCRYPTION,
    onNames: async (view, tasks, changes) => {
      this.view = view;
      this.directory.update(view, tasks, changes);
    },
  });

  constructor() {
    this.plane.onFault((reason) => this.faults.push(reason));
    void this.plane.adopt([]);
  }

  receive(message: Assignments): void {
    this.set.apply(message);
    if (message.complete) this.plane.setView(this.set.view('node1', 4789));
    else this.plane.updateView(viewUpdateOf(message, 4789));
  }

  attach(task: LocalTask): void {
    void this.plane.attach(task, new AbortController().signal);
  }

  /** Returns the state of the host's namespace and of each network's namespace. */
  states(): Map<Namespace, NamespaceState> {
    const names = [...this.kernel.spaces.keys()].filter((name) => !name?.startsWith('sw-t-'));
    return new Map(names.map((name) => [name, this.kernel.state(name)]));
  }

  async observe(): Promise<unknown> {
    const questions = [
      ...NAMES.flatMap((name) => [name, `tasks.${name}.app00000`]).flatMap((name) =>
        ['A', 'AAAA'].map((type) => ({ name, type })),
      ),
      ...LAST_BYTES.map((last) => ({ name: `${last}.1.88.10.in-addr.arpa`, type: 'PTR' })),
    ];
    const answers = ['local0', 'local1'].flatMap((client) =>
      questions.map((question) => {
        const answer = this.directory.lookup(client, question);
        return answer.kind === 'addresses'
          ? { ...answer, addresses: answer.addresses.toSorted() }
          : answer;
      }),
    );
    const held = await this.plane.heldConnections();
    return {
      namespaces: Object.fromEntries([...this.states()].map(([name, s]) => [name, comparable(s)])),
      answers,
      isHolding: this.plane.isHolding,
      held: held.map(({ key }) => key).sort(),
      published: [8000, 8001, 8002].map((port) => this.view?.publishedPorts.has(`tcp ${port}`)),
    };
  }
}

/** Converts a state to plain objects. Omits the links of removed containers, which are only set down. */
function comparable(state: NamespaceState): unknown {
  const tableOf = (table: TableState | undefined) => ({
    fingerprint: table?.fingerprint,
    sets: [...(table?.sets ?? [])].map(([name, set]) => [name, Object.fromEntries(set)]),
    slots: Object.fromEntries(table?.slots ?? []),
  });
  return {
    links: Object.fromEntries([...state.links].filter(([, { up }]) => up)),
    lists: [state.addresses, state.rules].map((set) => [...set].sort()),
    maps: [state.routes, state.neighbours, state.forwarding].map((map) => Object.fromEntries(map)),
    tables: [state.table, state.table6].map(tableOf),
  };
}

const flowsOf = (name: Namespace, { cut }: Changes) =>
  cut.map(({ key, backend, isIpv6 }) => `${name} ${key} ${backend} ${isIpv6}`);

async function compareWithFullPlans(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const oneIn = (count: number) => randomInt(random, 0, count) === 0;
  const cluster = new RandomCluster(random, '192.0.2');
  const host = new ModelHost();
  const attached = new Set(LOCAL_TASKS.filter(() => !oneIn(3)));
  let counted = new Set<string>();
  host.receive(cluster.complete());
  for (const task of attached) host.attach(task);
  await host.clock.advance(20);
  for (let step = 0; step < STEPS; step++) {
    const before = host.states();
    host.kernel.applied.length = 0;
    host.faults.length = 0;
    for (let left = oneIn(3) ? 3 : 1; left > 0; left--) {
      const message = cluster.next();
      host.receive(oneIn(12) ? cluster.complete() : message);
    }
    for (const task of LOCAL_TASKS.filter(() => oneIn(8))) {
      if (attached.delete(task)) {
        void host.plane.detach(task.taskId);
      } else {
        attached.add(task);
        host.attach(task);
      }
    }
    if (oneIn(6)) counted = new Set(LOCAL_TASKS.filter(() => oneIn(2)).map(({ taskId }) => taskId));
    host.plane.count(counted);
    if (oneIn(16)) host.plane.rulesChanged('lost');
    const fails = oneIn(12);
    host.kernel.failing.set('apply', fails ? 1 : 0);
    await host.clock.advance(1_000);
    // A wrong command would fail in the model, and the retry with a full plan would hide it.
    if (!fails) assert.deepEqual(host.faults, []);
    assert.equal(host.plane.appliedRevision, host.set.revision);

    const fresh = new ModelHost();
    fresh.receive(host.set.forDisk());
    for (const task of attached) fresh.attach(task);
    fresh.plane.count(counted);
    await fresh.clock.advance(20);
    assert.deepEqual(await host.observe(), await fresh.observe());

    const kept = [...host.states()].filter(([name]) => before.has(name));
    assert.deepEqual(
      host.kernel.applied
        .flatMap(({ name, changes }) => (before.has(name) ? flowsOf(name, changes) : []))
        .sort(),
      kept.flatMap(([name, now]) => flowsOf(name, diff(before.get(name) ?? now, now, 'vx'))).sort(),
    );
  }
}

test('incremental and full planning give the same kernel state, deleted flows and DNS answers', async (t) => {
  await t.notThrowsAsync(fc.assert(fc.asyncProperty(fc.noShrink(fc.nat()), compareWithFullPlans)));
});

test('a change reads only the items that it affects, and writes only their entries', async (t) => {
  const view = decodeView(
    {
      revision: 1,
      networks: [{ id: 'app', name: 'app', vni: 4096, subnet: '10.0.0.0/16', ingress: true }],
      hosts: [1, 2, 3].map((i) => ({ id: `node${i}`, address: `192.0.2.${i}` })),
      services: Array.from({ length: 50 }, (_, i) => ({
        id: `s${i}`,
        name: `s${i}`,
        network: 'app',
        vip: `10.0.1.${i}`,
        ports: [[8000 + i, 80, 'tcp']],
        tasks: [{ id: `t${i}`, node: 'node2', address: `10.0.2.${i}` }],
      })),
    },
    'node1',
  );
  const read = new Set<string>();
  const watched = <V extends object>(items: ReadonlyMap<string, V>) => {
    const watch = (key: string, item: V) =>
      new Proxy(item, { get: (target, name) => read.add(key) && Reflect.get(target, name) });
    return new Map([...items].map(([key, item]) => [key, watch(key, item)]));
  };
  const host = new ModelHost();
  host.plane.setView({ ...view, vips: watched(view.vips), endpoints: watched(view.endpoints) });
  await host.clock.advance(20);
  const none = new Map<string, undefined>();
  const update = { dataPathPort: 4789, networks: none, vips: none, endpoints: none, hosts: none };
  const effects = async () => {
    read.clear();
    host.kernel.applied.length = 0;
    await host.clock.advance(20);
    return host.kernel.applied.map(({ changes }) => changes);
  };

  const endpoint = Endpoint.fromPartial({
    networkId: 'app',
    taskId: 'new',
    serviceId: 's7',
    nodeId: 'node2',
    address: '10.0.3.1',
    ready: true,
  });
  host.plane.updateView({ ...update, revision: 2, endpoints: new Map([['app/new', endpoint]]) });
  t.like(await effects(), [{ before: ['route replace 10.0.3.1 via 192.0.2.2 dev vx onlink'] }]);
  t.deepEqual([...read].sort(), ['app/s7', 'app/t7']);

  const peer = Host.fromPartial({ nodeId: 'node4', dataPathAddress: '192.0.2.4' });
  host.plane.updateView({ ...update, revision: 3, hosts: new Map([['node4', peer]]) });
  t.deepEqual(
    (await effects()).map(
      ({ table }) => table.kind === 'update' && table.add.map(({ set }) => set),
    ),
    [['vtep'], ['nodes']],
  );
  t.deepEqual([...read], []);
});
