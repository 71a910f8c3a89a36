import test from 'ava';
import type { TaskTraffic } from '../../../../agent/network/model/types.ts';
import { ask, serve } from '../support/clients.ts';
import { UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// A database on one host that only its application is allowed to reach, and clients on both hosts.

const underlay = new Underlay();
const APP = 'netapp0000000000000000001';
const VIP = '10.84.0.2';
const VIP6 = 'fd04::2';
const TASKS = [
  ['db', 1, 11],
  ['api', 1, 21],
  ['api', 2, 22],
  ['other', 1, 31],
  ['other', 2, 32],
] as const;
const containers = new Map<string, string>();
const idOf = (service: string, last: number) => `${service}${last}`.padEnd(24, '0');
let revision = 0;

const view = (allowFrom?: string[], known: readonly number[] = [11, 21, 22, 31, 32]): PlainView => {
  revision += 1;
  return {
    revision,
    networks: [{ id: APP, name: 'app', vni: 4097, subnet: '10.84.0.0/24', subnet6: 'fd04::/64' }],
    hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `${UNDERLAY}.${i}` })),
    services: ['db', 'api', 'other'].map((name) => ({
      id: name,
      name,
      network: APP,
      ...(name === 'db' && { vip: VIP, vip6: VIP6, ...(allowFrom && { allowFrom }) }),
      tasks: TASKS.filter(([service, , last]) => service === name && known.includes(last)).map(
        ([, node, last]) => ({
          id: idOf(name, last),
          node: `node${node}`,
          address: `10.84.0.${last}`,
          address6: `fd04::${last}`,
        }),
      ),
    })),
  };
};
const tries = async (last: number, address: string, protocol: 'tcp' | 'udp' = 'tcp') =>
  (await ask(containers.get(String(last)) ?? '', protocol, address, 8000, 1, 2500)).join();

test.before(async () => {
  await underlay.up(2);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  await underlay.setView(view(['api']));
  for (const [serviceId, node, last] of TASKS) {
    const { netns } = await underlay.host(node).attach({
      taskId: idOf(serviceId, last),
      serviceId,
      attachments: [
        { networkId: APP, address: `10.84.0.${last}/24`, address6: `fd04::${last}/64` },
      ],
    });
    containers.set(String(last), netns);
  }
  await serve(underlay, containers.get('11') ?? '', 'db', { address: '::' });
});

test.after.always(() => underlay.down());

test.serial(
  'only the allowed services can reach a protected service, at any of its addresses',
  async (t) => {
    for (const address of ['10.84.0.11', VIP, 'fd04::11', VIP6]) {
      for (const last of [21, 22])
        t.regex(await tries(last, address), /^db /, `${last} ${address}`);
      for (const last of [31, 32])
        t.is(await tries(last, address), 'ECONNREFUSED', `${last} ${address}`);
    }
    t.regex(await tries(22, VIP, 'udp'), /^db /);
    t.is(await tries(31, VIP, 'udp'), 'ECONNREFUSED');
    t.notRegex(await tries(32, VIP, 'udp'), /^db /);
    t.regex(await tries(11, VIP), /^db /, 'its own tasks may');
  },
);

test.serial('the traffic that a policy allows is counted', async (t) => {
  const [host, db] = [underlay.host(1), idOf('db', 11)];
  await host.call('count', [db]);
  await underlay.setView(view(['api']));
  t.regex(await tries(22, VIP), /^db /);
  const traffic = await host.call<Record<string, TaskTraffic>>('traffic');
  t.true(Number(traffic[db]?.replies) > 0);
});

test.serial(
  'a client that the host has not learned about yet connects on its next attempt',
  async (t) => {
    await underlay.host(1).call('setView', view(['api'], [11, 21]));
    // The return route exists by now, so the client succeeds on its first attempt.
    const early = tries(21, VIP);
    t.regex(await early, /^db /);
    const waiting = ask(containers.get('31') ?? '', 'tcp', '10.84.0.11', 8000, 1, 15_000);
    await new Promise((resolve) => setTimeout(resolve, 300));
    await underlay.setView(view(['api', 'other']));
    t.regex((await waiting).join(), /^db /);
  },
);

test.serial(
  'a policy change applies immediately, and removing the policy allows all clients',
  async (t) => {
    await underlay.setView(view(['api']));
    t.is(await tries(32, VIP), 'ECONNREFUSED');
    await underlay.setView(view());
    t.regex(await tries(32, VIP), /^db /);
    t.regex(await tries(31, VIP6), /^db /);
  },
);
