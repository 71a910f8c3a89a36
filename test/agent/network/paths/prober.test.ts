import test from 'ava';
import { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { PathProber } from '../../../../agent/network/paths/prober.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { decodeView } from '../support/views.ts';

/** `kernel` is a host without a responder, or a frozen one. */
type Peer = 'works' | 'kernel' | 'silent';
type Layout = { tasks: number[]; secure?: number[]; down?: number[]; hasServices?: boolean };

const address = (n: number) => `10.9.${n >> 8}.${n & 255}`;

/** Returns the prober of host 0 in a cluster whose other hosts answer as `peers` says. */
function cluster(size: number, layout: Layout) {
  const clock = new ManualClock();
  const random = new SeededRandom(1);
  const net = {
    peers: new Map<number, Peer>(),
    blocked: '',
    loss: 0,
    roundTripMs: 1,
    sent: 0,
    kernelAnswers: 0,
    changes: 0,
    isBroken: false,
  };
  const queues = new Map<string, Uint8Array[]>();
  const isLost = () => random.next() < net.loss;
  const send = (networkId: string, frame: Uint8Array) => {
    if (net.isBroken) throw new Error('too many open files');
    net.sent += 1;
    const peer = net.peers.get(256 * (frame[4] ?? 0) + (frame[5] ?? 0)) ?? 'works';
    if (peer === 'silent' || networkId === net.blocked || isLost()) return;
    for (const operation of peer === 'works' && networkId === 'ingress' ? [2, 24] : [2]) {
      if (operation === 2 && frame.subarray(38).join('.') !== '169.254.64.2') continue;
      if (operation === 2) net.kernelAnswers += 1;
      const answer = Uint8Array.from(frame);
      answer.set(frame.subarray(0, 6), 6);
      answer[21] = operation;
      if (!isLost())
        clock.after(net.roundTripMs, () =>
          queues.set(networkId, [...(queues.get(networkId) ?? []), answer]),
        );
    }
  };
  const links = {
    send,
    receive: (id: string) => queues.get(id)?.splice(0) ?? [],
    retain: () => undefined,
  };
  const prober = new PathProber({
    nodeId: 'n0',
    networkInner: '169.254.64.2',
    links,
    clock,
    log: silentLog,
  });
  prober.onChange(() => net.changes++);
  prober.setConnected(true);
  const index = new ViewIndex();
  const setView = ({ tasks, secure = [], down = [], hasServices = true }: Layout) => {
    const service = (network: string, hosts: number[]) => ({
      id: network,
      name: network,
      network,
      tasks: hosts.map((n) => ({ id: `t${n}`, node: `n${n}`, address: address(n) })),
    });
    const networks = [
      { id: 'ingress', name: 'ingress', vni: 1, subnet: '10.0.0.0/16', ingress: true },
      { id: 'app', name: 'app', vni: 2, subnet: '10.1.0.0/16' },
      { id: 'secure', name: 'secure', vni: 3, subnet: '10.2.0.0/16', options: { encrypted: '' } },
    ];
    const hosts = Array.from({ length: size }, (_, n) => ({
      id: `n${n}`,
      address: address(n),
      isDown: down.includes(n),
    }));
    const services = hasServices ? [service('app', tasks), service('secure', secure)] : [];
    index.replace(decodeView({ revision: 1, networks, hosts, services }, 'n0'));
    prober.follow(index, index.commit(), address(0));
  };
  setView(layout);
  const silent = () =>
    (['plain', 'encrypted', 'frozen'] as const).map((kind) =>
      [...prober.silent[kind]].sort().join(),
    );
  return { prober, net, clock, setView, silent };
}

test('a node probes nobody while no other host has a task', async (t) => {
  const { net, clock } = cluster(3, { tasks: [0] });
  await clock.advance(60_000);
  t.is(net.sent, 0);
});

test('a watched host is reported while its responder answers, also without endpoints', async (t) => {
  const { prober, net, clock } = cluster(4, { tasks: [1] });
  const reported: string[] = [];
  prober.onResponding((nodeIds) => reported.push(...nodeIds));
  await clock.advance(5_001);
  // The answer of n1 to the last round is still unread, and does not show its state since then.
  net.peers.set(1, 'kernel');
  prober.watch({ missing: ['n1', 'n3'], late: ['n2'] });
  await clock.advance(700);
  t.deepEqual(reported.splice(0), ['n3']);
  prober.watch({ missing: [], late: [] });
  await clock.advance(3_000);
  t.deepEqual(reported, []);
});

test('a watched host is probed also by a node that sees no service', async (t) => {
  const { prober, clock } = cluster(3, { tasks: [], hasServices: false });
  const reported = new Set<string>();
  prober.onResponding((nodeIds) => {
    for (const id of nodeIds) reported.add(id);
  });
  prober.watch({ missing: ['n2'], late: [] });
  await clock.advance(1_200);
  t.deepEqual([...reported], ['n2']);
});

for (const [peer, expected] of [
  ['works', ['', '', '']],
  ['kernel', ['n2', 'n2', 'n2']],
  ['silent', ['n2', '', '']],
] as const) {
  test(`a late host that was never probed has a result within 1.2 s: ${peer}`, async (t) => {
    const { prober, net, clock, silent } = cluster(3, { tasks: [], hasServices: false });
    net.peers.set(2, peer);
    prober.watch({ missing: [], late: ['n2'] });
    await clock.advance(1_200);
    t.deepEqual(silent(), [...expected]);
  });
}

test('a node without services probes a late host for as long as it is frozen', async (t) => {
  const { prober, net, clock, silent } = cluster(3, { tasks: [], hasServices: false });
  const acknowledge = async (times: number) => {
    for (let count = 0; count < times; count++) {
      await clock.advance(1_500);
      prober.watch({ missing: [], late: [] });
    }
  };
  net.peers.set(2, 'kernel');
  prober.watch({ missing: [], late: ['n2'] });
  await acknowledge(5);
  t.is(silent()[2], 'n2');
  net.peers.clear();
  await acknowledge(2);
  t.deepEqual([silent()[2], clock.timers], ['', 0]);
});

test('a late host is not frozen if only its kernel answers on an encrypted network', async (t) => {
  const { prober, net, clock } = cluster(3, { tasks: [2], secure: [0, 1] });
  for (let second = 0; second < 10; second++) {
    await clock.advance(1_000);
    prober.watch({ missing: [], late: ['n1'] });
  }
  t.is(net.changes, 0);
});

test('a host is silent within 2.3 s, and returns within 1.6 s', async (t) => {
  const { net, clock, silent } = cluster(3, { tasks: [1, 2] });
  await clock.advance(5_001);
  net.peers.set(1, 'silent');
  await clock.advance(2_300);
  t.deepEqual(silent(), ['n1', '', '']);
  net.peers.clear();
  await clock.advance(1_600);
  t.deepEqual(silent(), ['', '', '']);
  t.is(net.changes, 2);
});

for (const peer of ['silent', 'kernel'] as const) {
  test(`with traffic, a host is silent within 1.5 s, but not in a pause of 1 s: ${peer}`, async (t) => {
    const { prober, net, clock, silent } = cluster(3, { tasks: [1, 2] });
    const isSilentAfter = async (startMs: number, durationMs: number) => {
      prober.noteTraffic();
      await clock.advance(startMs);
      const { changes } = net;
      net.peers.set(1, peer);
      await clock.advance(durationMs);
      const isSilent = silent()[0] === 'n1';
      net.peers.clear();
      await clock.advance(2_000);
      t.is(net.changes - changes, isSilent ? 2 : 0);
      return isSilent;
    };
    for (let startMs = 3_001; startMs < 3_250; startMs += 31) {
      t.false(await isSilentAfter(startMs, 1_000));
      t.true(await isSilentAfter(startMs, 1_500));
    }
  });
}

for (const roundTripMs of [1, 400]) {
  test(`a node returns to one probe per second after its traffic, with a round trip of ${roundTripMs} ms`, async (t) => {
    const { prober, net, clock } = cluster(2, { tasks: [1] });
    net.roundTripMs = roundTripMs;
    prober.noteTraffic();
    await clock.advance(15_500);
    net.sent = 0;
    await clock.advance(10_000);
    t.is(net.sent, 10);
  });
}

test('a frozen host stays frozen for a minute of heartbeats, however often it is probed', async (t) => {
  const { prober, net, clock, silent } = cluster(3, { tasks: [1, 2] });
  await clock.advance(5_000);
  net.peers.set(1, 'kernel');
  for (let second = 0; second < 55; second++) {
    prober.noteTraffic();
    await clock.advance(1_000);
  }
  t.deepEqual([silent()[2], net.changes], ['n1', 1]);
});

test("a host's kernel is asked only while its responder does not answer", async (t) => {
  const { net, clock } = cluster(3, { tasks: [1, 2] });
  net.peers.set(2, 'kernel');
  await clock.advance(5_001);
  net.kernelAnswers = 0;
  await clock.advance(10_000);
  t.is(net.kernelAnswers, 10);
});

test('a host has just answered until it misses a probe', async (t) => {
  const { prober, net, clock } = cluster(4, { tasks: [1, 2] });
  const answered = () => ['n1', 'n2', 'n3'].filter((nodeId) => prober.hasJustAnswered(nodeId));
  net.peers.set(2, 'kernel');
  await clock.advance(5_005);
  t.deepEqual(answered(), ['n1', 'n2']);
  net.peers.set(1, 'silent');
  await clock.advance(995);
  t.deepEqual(answered(), ['n1', 'n2']);
  await clock.advance(1_000);
  t.deepEqual(answered(), ['n2']);
});

test('a host that has never answered is silent within 1.5 s of the start', async (t) => {
  const { net, clock, silent } = cluster(3, { tasks: [1, 2] });
  net.peers.set(2, 'silent');
  await clock.advance(1_500);
  t.deepEqual(silent(), ['n2', '', '']);
});

for (const [what, fault] of [
  ['20 % loss', { loss: 0.2 }],
  ['a round trip of 400 ms', { roundTripMs: 400 }],
  ['a host without a responder', { peers: new Map([[1, 'kernel']]) }],
  ['probes that cannot be sent', { isBroken: true }],
] as const) {
  test(`no host is silent with ${what}`, async (t) => {
    const { net, clock } = cluster(3, { tasks: [1, 2] });
    Object.assign(net, fault);
    await clock.advance(120_000);
    t.is(net.changes, 0);
  });
}

test('a host whose responder stops is frozen, unless its heartbeats continue for a minute', async (t) => {
  const { prober, net, clock, silent, setView } = cluster(3, { tasks: [1, 2] });
  await clock.advance(5_000);
  net.peers.set(1, 'kernel').set(2, 'kernel');
  await clock.advance(4_000);
  t.deepEqual(silent(), ['n1,n2', 'n1,n2', 'n1,n2']);
  t.false(prober.isIsolated);
  setView({ tasks: [2], down: [1] });
  await clock.advance(70_000);
  t.deepEqual(silent(), ['n1', 'n1', 'n1']);
});

test('a host that reboots without a responder is not frozen', async (t) => {
  const { net, clock, silent } = cluster(3, { tasks: [1, 2] });
  await clock.advance(5_000);
  net.peers.set(1, 'silent');
  await clock.advance(5_000);
  net.peers.set(1, 'kernel');
  await clock.advance(2_300);
  t.deepEqual(silent(), ['', '', '']);
});

test('a broken path is reported only while the managers do not consider its host down', async (t) => {
  const { prober, net, clock, setView } = cluster(3, { tasks: [1] });
  net.peers.set(1, 'silent');
  await clock.advance(9_000);
  t.is(prober.report, undefined);
  await clock.advance(4_000);
  t.deepEqual(prober.report, { paths: [{ nodeId: 'n1', isEncrypted: false }], nodeCount: 1 });
  t.false(prober.isIsolated, 'the host without tasks answers');
  net.peers.set(2, 'silent');
  await clock.advance(4_000);
  t.true(prober.isIsolated);
  setView({ tasks: [], down: [1] });
  prober.setConnected(false);
  await clock.advance(15_000);
  t.is(prober.report, undefined);
});

test('the path of encrypted networks fails separately, and stays silent after its tasks have left the view', async (t) => {
  const { prober, net, clock, silent, setView } = cluster(3, { tasks: [2], secure: [0, 1] });
  net.blocked = 'secure';
  await clock.advance(15_000);
  t.deepEqual(prober.report?.paths, [{ nodeId: 'n1', isEncrypted: true }]);
  setView({ tasks: [2], secure: [0] });
  await clock.advance(5_000);
  t.deepEqual(silent(), ['', 'n1', '']);
  t.is(prober.report, undefined);
});

test('with 1,000 hosts, a node sends 32 probes per second, and examines a host that is marked as down at once', async (t) => {
  const tasks = Array.from({ length: 1_000 }, (_, n) => n);
  const { net, clock, silent, setView } = cluster(1_000, { tasks });
  await clock.advance(5_500);
  net.sent = 0;
  await clock.advance(5_000);
  t.is(net.sent, 5 * 32);
  net.peers.set(900, 'silent');
  setView({ tasks, down: [900] });
  await clock.advance(2_200);
  t.deepEqual(silent(), ['n900', '', '']);
});

for (const roundTripMs of [200, 400, 800]) {
  test(`a path with a round trip of ${roundTripMs} ms recovers`, async (t) => {
    const { net, clock, silent } = cluster(3, { tasks: [1, 2] });
    net.roundTripMs = roundTripMs;
    await clock.advance(5_000);
    net.peers.set(1, 'silent');
    await clock.advance(10_000);
    t.deepEqual(silent(), ['n1', '', '']);
    net.peers.clear();
    await clock.advance(4_000);
    t.deepEqual(silent(), ['', '', '']);
  });
}

test('a host has failed only if it had answered, and has not outlived its path', async (t) => {
  const { prober, net, clock, setView } = cluster(4, { tasks: [1, 2, 3] });
  net.peers.set(1, 'silent');
  await clock.advance(5_000);
  net.peers.set(2, 'silent').set(3, 'silent');
  await clock.advance(5_000);
  t.deepEqual([...prober.silent.failed].sort(), ['n2', 'n3']);
  setView({ tasks: [1, 2], down: [3] });
  await clock.advance(60_000);
  t.deepEqual([...prober.silent.failed], ['n3']);
});
