// Stories in which a server is cloned, returns from a snapshot or gets another address, and the planted bugs that they have to find.
import { UNKNOWN_NODE } from '../../../agent/cluster/node/record.ts';
import { StoreObject } from '../../../shared/gen/shoal/v1/objects.ts';
import { RESTORED_LABEL } from '../../../shared/labels/names.ts';
import { loaderOf } from '../load-code.ts';
import type { Edit } from '../mutant-list.ts';
import type { Agent } from './agent.ts';
import { leaderOf } from './manager.ts';
import type { Cluster } from './nemesis.ts';
import { Observer } from './observer.ts';
import { found } from './run.ts';
import { type Breach, type Code, World } from './world.ts';

/** `original` is a worker that runs a database. */
type Scene = Cluster &
  Readonly<{
    original: Agent;
    /** Checks how many databases each server runs, and what the managers have recorded. */
    expect(servers: readonly Agent[], expected: string): void;
  }>;

const SETTLE_MS = 40_000;
const NEW_ADDRESS = '203.0.113.9';

async function reboot({ world }: Scene, agent: Agent, downMs: number): Promise<void> {
  agent.powerOff();
  await world.run(downMs);
  agent.start();
  await world.run(SETTLE_MS);
}

function link({ world, managers }: Scene, agent: Agent, change: 'cut' | 'mend'): void {
  for (const { host } of managers) {
    world.network[change](host, agent.host);
    world.network[change](agent.host, host);
  }
}

/** Boots a manager's server with a new address, which is on its interface unless it is behind one-to-one NAT. */
async function readdress({ world, managers, agents }: Scene, isTranslated: boolean): Promise<void> {
  const moved = world.random.pick(managers);
  const { host } = moved;
  const record = {
    ...UNKNOWN_NODE,
    advertiseAddress: moved.member.address,
    advertise: { asked: host, flag: '', ...(!isTranslated && { device: 'eth0' }) },
  };
  const address = isTranslated ? '10.0.0.5' : NEW_ADDRESS;
  const { advertiseAddress } = world.code.withCurrentAddress(
    record,
    { flag: '', interfaces: [{ name: 'eth0', address, internal: false }] },
    world.logOf(host),
    isTranslated ? { before: host, now: NEW_ADDRESS } : {},
  );
  if (!advertiseAddress.startsWith(NEW_ADDRESS))
    world.fail('incarnations', host, `the server advertises ${advertiseAddress}`);
  const agent = agents.find(({ nodeId }) => nodeId === host);
  moved.crash();
  agent?.powerOff();
  moved.member = { ...moved.member, address: advertiseAddress, raftAddress: `${NEW_ADDRESS}:7946` };
  moved.start();
  agent?.start();
  await world.run(SETTLE_MS);
  // The quorum now depends on the server that has moved.
  managers.find((one) => one !== moved)?.crash();
  await world.run(SETTLE_MS);
  if (leaderOf(managers) === undefined) world.fail('incarnations', host, 'the quorum is lost');
}

export const STORIES = {
  'a clone boots beside its original': async (scene: Scene) => {
    const { original, expect } = scene;
    const clone = original.clone();
    const [task] = original.containers.running();
    await reboot(scene, clone, 0);
    expect([original, clone], '1 0, duplicated');
    if (original.containers.running()[0]?.id !== task?.id)
      scene.world.fail('incarnations', original.host, 'the clone has restarted the database');
    original.powerOff();
    await reboot(scene, clone, SETTLE_MS);
    expect([original, clone], '0 0, duplicated');
  },
  'a clone boots while its original is cut off': async (scene: Scene) => {
    const { world, original, expect } = scene;
    const clone = original.clone();
    link(scene, original, 'cut');
    await reboot(scene, clone, SETTLE_MS);
    link(scene, original, 'mend');
    await world.run(SETTLE_MS);
    expect([original, clone], '0 1, duplicated');
  },
  'a server returns from a snapshot': async (scene: Scene) => {
    const { world, original, expect } = scene;
    const snapshot = original.disk;
    await world.run(25_000);
    original.powerOff();
    original.disk = snapshot;
    await reboot(scene, original, 2_000);
    expect([original], '1, restored data');
  },
  'a server returns from a snapshot of an earlier boot, after all managers have restarted': async (
    scene: Scene,
  ) => {
    const { world, managers, original, expect } = scene;
    const snapshot = original.disk;
    await reboot(scene, original, 2_000);
    original.powerOff();
    original.disk = snapshot;
    for (const manager of managers) manager.crash();
    original.start();
    await world.run(5_000);
    for (const manager of managers) manager.start();
    await world.run(SETTLE_MS);
    expect([original], '1, restored data');
  },
  'a server loses its power for a moment, and then for long': async (scene: Scene) => {
    for (const downMs of [100, SETTLE_MS]) await reboot(scene, scene.original, downMs);
    scene.expect([scene.original], '1');
  },
  'a manager sends, but receives nothing': async ({ world, managers }: Scene) => {
    const leader = leaderOf(managers);
    const [deaf] = managers.filter((one) => one !== leader);
    for (const { host } of managers) world.network.cut(host, deaf?.host ?? '');
    await world.run(5_000);
    for (let sample = 0; sample < 100; sample++, await world.run(100)) {
      const { members = [] } = leader?.serving?.consensus.status() ?? {};
      if (members.some(({ member, active }) => active && member.nodeId === deaf?.host))
        world.fail('incarnations', deaf?.host ?? '', 'a deaf manager counts as healthy');
    }
  },
  'a manager boots with another address': (scene: Scene) => readdress(scene, false),
  'a manager boots with another address behind NAT': (scene: Scene) => readdress(scene, true),
};

/** Returns the violation, if there is one. */
export async function runStory(
  name: keyof typeof STORIES,
  seed: number,
  code?: Code,
): Promise<Breach | undefined> {
  const world = new World(seed, code);
  const observer = new Observer(world);
  const cluster = await found(world, observer, { agents: 10 });
  const original = world.random.pick(cluster.agents.slice(cluster.managers.length));
  const container = { image: 'good', mounts: [{ type: 'volume', source: 'data', target: '/d' }] };
  const task = { container, placement: { constraints: [`node.id==${original.nodeId}`] } };
  const spec = { name: 'db', task, mode: { $case: 'replicated', value: { replicas: 1 } } } as const;
  const object = StoreObject.fromPartial({ kind: { $case: 'service', value: { spec } } });
  const control = leaderOf(cluster.managers)?.serving?.control;
  world.watch('db', control?.create({ object }) ?? Promise.reject(new Error('no leader')));
  await world.run(10_000);
  const expect: Scene['expect'] = (servers, expected) => {
    const node = observer.store.get('node', original.nodeId);
    const volumes = node?.spec?.labels[RESTORED_LABEL];
    const actual = [
      servers.map(({ containers }) => containers.running().length).join(' '),
      ...(node?.duplicate ? ['duplicated'] : []),
      ...(volumes === undefined ? [] : [`restored ${volumes}`]),
    ].join(', ');
    if (actual !== expected)
      world.fail('incarnations', original.host, `"${actual}" instead of "${expected}"`);
  };
  await STORIES[name]({ ...cluster, original, expect });
  return world.breach;
}

export const loadCode = loaderOf<Code>('test/sim/cluster/code.ts');

const KEEPER = 'agent/cluster/node/incarnation.ts';
const COUNTERS = 'manager/nodes/dispatcher/incarnations.ts';
const [BESIDE, CUT_OFF, SNAPSHOT, EARLIER_BOOT, POWER_CUT, DEAF, MOVED, TRANSLATED] =
  Object.keys(STORIES);

// biome-ignore format: one bug per line
export const MUTANTS = ([
  ['a clone is admitted', KEEPER, 'if (rivals.length === 0) return answers;', 'return answers;', BESIDE],
  ['a clone takes over after its next boot', KEEPER, " || saved.state === 'clone'", '', BESIDE],
  ['a replaced server keeps its session', COUNTERS, 'own.bootId !== stored.bootId &&', 'false &&', CUT_OFF],
  ['the managers forget the counter', COUNTERS, 'this.#latest.set(nodeId, request)', 'undefined', SNAPSHOT],
  ['a snapshot names no volume', 'manager/nodes/dispatcher/copied-disk.ts', 'names.filter(Boolean)', '[]', SNAPSHOT],
  ['the stored incarnation is ignored', COUNTERS, '(stored?.since ?? 0)', '0', EARLIER_BOOT],
  ['a server starts without the answer of a manager', KEEPER, "if (!answers.some(({ hasLeader }) => hasLeader)) return 'unknown';", 'answers.push({ highest: 0 });', EARLIER_BOOT],
  ['the session of the previous boot counts as a rival', KEEPER, '(heard.get(target) ?? rivalHeardMs) !== rivalHeardMs', 'true', POWER_CUT],
  ['the managers learn a counter that is not on the disk', KEEPER, 'await this.#deps.save(next);', '', POWER_CUT],
  ['any message makes a manager healthy', 'manager/raft/node/node-peers.ts', 'REPLIES.includes(type)', 'true', DEAF],
  ['a server keeps an address that its interface has lost', 'agent/cluster/node/address.ts', 'successor?.address ?? ', '', MOVED],
  ['a server ignores the address from which the managers see it', 'agent/cluster/node/addresses.ts', 'if (isTranslated && ', 'if (false && ', TRANSLATED],
  ['the leader ignores the new address of a manager', 'manager/nodes/members/members.ts', 'await consensus.addMember(member, signal);', '', MOVED],
] as [string, string, string, string, keyof typeof STORIES][]).map(
  ([name, file, find, replace, story]) => ({ name, story, edit: { file, find, replace } satisfies Edit }),
);
