// The DNS records of a route, while nodes fail, reboot and leave.
import { Client } from '../client.ts';
import { TEAM_USER } from '../operator.ts';
import { loseAndRecover } from '../recovery.ts';
import { ROUTED, ROUTED_HOST, stackSpec } from '../specs.ts';
import { TEAM } from '../stack-file.ts';
import { DNS_SETTINGS, publicAddressOf } from '../world/zone.ts';
import type { Steps, Story } from './story.ts';

const NODES = ['n0', 'n1', 'n2'];
/** Time until a lost node is down, and its address is withdrawn. */
const WITHDRAWAL_MS = 20_000;

function untilPublished({ world }: Steps, addresses: readonly string[], limitMs = WITHDRAWAL_MS) {
  const isPublished = () => world.zone.addressesOf(ROUTED_HOST).join() === addresses.join();
  return world.until(`the records ${addresses}`, isPublished, limitMs);
}

async function startSite(steps: Steps): Promise<void> {
  await steps.start(ROUTED);
  for (const id of NODES) await steps.makePublic(id);
}

async function publish(steps: Steps): Promise<void> {
  await startSite(steps);
  await steps.updateCluster({ dns: DNS_SETTINGS });
  await untilPublished(steps, NODES.map(publicAddressOf));
}

function expectWithdrawn(steps: Steps, id: string): void {
  const isCached = steps.world.zone.resolves(ROUTED_HOST, publicAddressOf(id));
  steps.expect(!isCached, `${id} stops while visitors get its address`);
}

export const DNS_STORIES = {
  'a public node is lost together with the leader, and returns': async (steps) => {
    await publish(steps);
    steps.world.host('n1').die();
    steps.world.changeLeader();
    await untilPublished(steps, ['n0', 'n2'].map(publicAddressOf), 25_000);
    steps.world.host('n1').repair();
    await untilPublished(steps, NODES.map(publicAddressOf));
  },
  'the proxy of a public node fails': async (steps) => {
    await publish(steps);
    steps.world.host('n0').describe({ proxyProblem: 'port 80 is in use' });
    await untilPublished(steps, ['n1', 'n2'].map(publicAddressOf));
  },
  'every public node is lost, and one with IPv6 follows': async (steps) => {
    await publish(steps);
    for (const id of NODES) steps.world.host(id).die();
    await steps.world.run(60_000);
    await steps.makePublic('n3', '2001:db8::3');
    await untilPublished(steps, ['2001:db8::3']);
  },
  'the public nodes reboot, and the leader changes': async (steps) => {
    await publish(steps);
    steps.world.observers.push({ restarting: ({ id }) => expectWithdrawn(steps, id) });
    await steps.startPlan('reboot', { nodeIds: NODES });
    await steps.world.run(8_000);
    steps.world.changeLeader();
    await steps.untilPlanEnds();
    await untilPublished(steps, NODES.map(publicAddressOf));
  },
  'a public node is drained and removed': async (steps) => {
    await publish(steps);
    await steps.drain('n2');
    const remove = () =>
      steps.remove('node', 'n2', true).then(
        () => true,
        () => false,
      );
    for (let attempt = 0; attempt < 30 && !(await remove()); attempt++)
      await steps.world.run(1_000);
    steps.expect(steps.world.store.get('node', 'n2') === undefined, 'n2 cannot be removed');
    expectWithdrawn(steps, 'n2');
  },
  'a routed name has the records of another server': async (steps) => {
    const { world } = steps;
    world.zone.put(ROUTED_HOST, ['198.51.100.7']);
    await startSite(steps);
    await steps.updateCluster({ dns: DNS_SETTINGS });
    await world.run(30_000);
    world.zone.foreign.clear();
    await steps.updateCluster({ dns: { ...DNS_SETTINGS, adopting: [ROUTED_HOST] } });
    await untilPublished(steps, NODES.map(publicAddressOf));
    // The owner moves the name to another server.
    world.zone.put(ROUTED_HOST, ['198.51.100.8']);
    world.host('n0').die();
    await world.run(30_000);
  },
  'a user with a scope routes names in the zone': async (steps) => {
    const deploy = (host: string) => {
      const web = stackSpec('web', 'web:1', { labels: { team: TEAM, 'shoal.http.host': host } });
      return steps.release([web], { caller: TEAM_USER });
    };
    await publish(steps);
    steps.world.zone.foreign.add('mail.example.com');
    await steps.refused(deploy('mail.example.com'), /would get DNS records/);
    await steps.updateCluster({ dns: { ...DNS_SETTINGS, delegated: ['*.team.example.com'] } });
    await deploy('shop.team.example.com');
    const isPublished = () => steps.world.zone.addressesOf('shop.team.example.com').length > 0;
    await steps.world.until('the delegated name', isPublished, WITHDRAWAL_MS);
  },
  'a cluster with DNS records is recovered': async (steps) => {
    const { world } = steps;
    await publish(steps);
    await steps.backUp();
    await world.until('the backup', () => world.backups.newestState() !== undefined);
    world.zone.foreign.add(ROUTED_HOST);
    await world.finish(loseAndRecover(world, new Client(world, 'concurrent')) as Promise<void>);
    const id = world.hosts.at(-1)?.id ?? '';
    await steps.makePublic(id);
    await world.run(30_000);
    world.zone.foreign.clear();
    await steps.updateCluster({ dns: DNS_SETTINGS });
    await untilPublished(steps, [publicAddressOf(id)]);
  },
  'a node is lost whose address is in DNS by hand': async (steps) => {
    const { world } = steps;
    world.zone.put(ROUTED_HOST, NODES.map(publicAddressOf));
    await startSite(steps);
    world.host('n1').die();
    const isNamed = () =>
      [...world.store.all('alert')].some(({ message }) => message.includes(`for ${ROUTED_HOST}`));
    await world.until('the problem to name the host', isNamed, 30_000);
  },
} satisfies Record<string, Story>;
