// Runs the probe scripts in two network namespaces that a veth pair connects.
import { execFileSync } from 'node:child_process';
import test from 'ava';
import { measure } from '../../../cli/provision/io/measure.ts';
import { Shell } from '../../../cli/provision/io/shell.ts';
import type { Machine } from '../../../cli/provision/paths.ts';
import { nodePorts } from '../../../cli/provision/ports.ts';
import { listenScript } from '../../../cli/provision/probe-scripts.ts';
import { PROBE_UDP_LENGTH } from '../../../shared/model/network/overlay-probe.ts';
import { EMPTY_SERVER } from './facts.ts';

const machine = (name: string, address: string): Machine => ({
  name,
  address,
  publicAddress: undefined,
  isManager: true,
  isNamed: true,
  ports: nodePorts(true, true),
  facts: EMPTY_SERVER,
});

test('measure() finds the ports that a firewall blocks, and accepts no answer of another host', async (t) => {
  const [a, b] = [machine('a', '10.0.0.1'), machine('b', '10.0.0.2')];
  const open = () => Shell.open('unshare', ['--net', 'sh']);
  const [first, second] = await Promise.all([open(), open()]);
  t.teardown(() => [first, second].forEach((shell) => void shell.close()));
  const pids = await Promise.all([first, second].map((shell) => shell.run('echo $PPID')));
  execFileSync(
    'ip',
    `link add eth0 netns ${pids[0]} type veth peer eth0 netns ${pids[1]}`.split(' '),
  );
  const up = (address: string) =>
    `ip address add ${address}/24 dev eth0; ip link set eth0 up; ip link set lo up`;
  await first.run(
    `${up(a.address)}; ip link add vx type vxlan id 1 dstport 4788; ip link set vx up`,
  );
  const rules =
    'type filter hook input priority 0; udp dport 4788 drop; tcp dport 7946 reject with tcp reset;';
  await second.run(`${up(b.address)}; /usr/sbin/nft 'table ip wall { chain in { ${rules} }; }'`);
  // An interrupted command has left this listener.
  await second.run(listenScript('', [2377]));

  const probes = [
    ...b.ports
      .filter(({ isTunneled }) => !isTunneled)
      .flatMap((port) => [
        { from: a, to: b, address: b.address, port },
        { from: b, to: a, address: a.address, port },
      ]),
    // The sender itself has this address.
    { from: a, to: b, address: a.address, port: { port: 2377, protocol: 'tcp' as const } },
  ];
  const outcomes = await measure(probes, (one) => (one === a ? first : second));
  t.deepEqual(
    outcomes.map(({ to, port, state, source = '' }) =>
      `${to.name} ${port.port} ${state} ${source}`.trim(),
    ),
    [
      'b 2377 open 10.0.0.1',
      'a 2377 open 10.0.0.2',
      'b 7946 blocked',
      'a 7946 open 10.0.0.2',
      'b 4788 blocked',
      'a 4788 open 10.0.0.2',
      'b 2377 blocked',
    ],
  );
  t.is(await second.run('ss -Hltn'), '');

  // A node with an overlay network has this rule for the senders that have not joined yet.
  await first.run(
    `/usr/sbin/nft 'table ip own { chain in { type filter hook input priority 0; udp length != ${PROBE_UDP_LENGTH} drop; }; }'`,
  );
  t.like(await measure(probes.slice(5, 6), (one) => (one === a ? first : second)), [
    { state: 'open', source: b.address },
  ]);

  const [unobserved] = await measure(probes.slice(4, 5), (one) => (one === a ? first : undefined));
  t.is(unobserved?.state, 'untested');
});
