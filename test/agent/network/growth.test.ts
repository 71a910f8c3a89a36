// The data plane's counterpart of test/manager/growth.sim.test.ts. Networks, services and tasks are created and removed
// on each simulated day.
import { text } from 'node:stream/consumers';
import { getHeapSnapshot } from 'node:v8';
import test from 'ava';
import { NetworkController } from '../../../agent/network/overlay/data-plane.ts';
import { silentLog } from '../../../shared/log.ts';
import { ManualClock, settle } from '../../support/manual-clock.ts';
import { ModelKernel, NO_ENCRYPTION } from './support/model-kernel.ts';
import { decodeView } from './support/views.ts';

const FIRST_DAYS = 10;
const DAYS = 50;

async function idsInMemory(): Promise<number> {
  const { strings }: { strings: string[] } = JSON.parse(await text(getHeapSnapshot()));
  return strings.filter((each) => /day\d{8}/.test(each)).length;
}

test("the data plane's memory does not grow over time", async (t) => {
  const clock = new ManualClock();
  const plane = new NetworkController({
    nodeId: 'node1',
    hostAddress: '192.0.2.1',
    kernel: new ModelKernel(),
    ports: { hold: async (_protocol, port) => ({ port, release: async () => undefined }) },
    clock,
    log: silentLog,
    egressPool: '172.26.0.0/29',
    hostNamespace: '1',
    netnsDir: '/run/netns',
    encryption: NO_ENCRYPTION,
    onNames: () => Promise.resolve(),
  });
  const run = async () => {
    await clock.advance(20);
    for (let i = 0; i < 30; i++) await settle();
  };
  const adopted = plane.adopt([]);
  await run();
  await adopted;
  const day = async (number: number) => {
    const id = `day${String(number).padStart(8, '0')}`;
    const hosts = [{ id: 'node1', address: '192.0.2.1' }];
    const tasks = [{ id: `${id}t`, node: 'node1', address: '10.0.1.11' }];
    const network = { id: `${id}n`, name: id, vni: 4097, subnet: '10.0.1.0/24' };
    const service = { id: `${id}s`, name: id, network: `${id}n`, vip: '10.0.1.2', tasks };
    const revision = 2 * number;
    plane.setView(
      decodeView({ revision, networks: [network], hosts, services: [service] }, 'node1'),
    );
    await run();
    const attachments = [{ networkId: network.id, address: '10.0.1.11/24' }];
    const local = {
      taskId: `${id}t`,
      serviceId: `${id}s`,
      hostname: id,
      attachments,
      hostPorts: [],
    };
    const networking = plane.attach(local, new AbortController().signal);
    await run();
    await networking;
    plane.count(new Set([`${id}t`]));
    await run();
    const gone = plane.detach(`${id}t`);
    await run();
    await gone;
    plane.count(new Set());
    plane.setView(
      decodeView({ revision: revision + 1, networks: [], hosts, services: [] }, 'node1'),
    );
    await run();
  };
  for (let number = 1; number <= FIRST_DAYS; number++) await day(number);
  const before = await idsInMemory();
  for (let number = FIRST_DAYS + 1; number <= DAYS; number++) await day(number);
  const more = (await idsInMemory()) - before;
  t.true(more < (DAYS - FIRST_DAYS) / 2, `${more} ids more than ${before}`);
  await plane.close();
});
