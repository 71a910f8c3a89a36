import { setTimeout as sleep } from 'node:timers/promises';
import { IMAGE } from '../../e2e/support/cluster.ts';
import { median } from '../scale/measure.ts';
import { elapsedMs, poll, repeat, type Session } from './session.ts';

/** Records a figure. For every figure, a lower value is better. */
type Recorder = (title: string, value: number) => void;
export type Scenario = (session: Session, record: Recorder) => Promise<void>;

const SETTLE_MS = 1_500;
/** Long enough for the daemons' idle garbage collection. */
const IDLE_MS = 20_000;
const CHURNED_CONTAINERS = 1_100;

const memory: Scenario = async (session, record) => {
  await sleep(IDLE_MS);
  const daemons = /^(?!init |workload )/;
  const hosts = await Promise.all(
    session.cluster.hosts.map((host) => session.memoryMiB(host, daemons)),
  );
  record('memory of an idle manager host, MiB', median(hosts));
};

const tasks: Scenario = async (session, record) => {
  for (const count of [1, 10, 50]) {
    await sleep(SETTLE_MS);
    let service = '';
    const create = async () => {
      service = await session.createService(count);
      await session.awaitRunning(service, count);
    };
    record(`create ${count} ${count === 1 ? 'task' : 'tasks'}, ms`, await elapsedMs(create));
    await session.removeService(service);
  }
};

const rolling: Scenario = async (session, record) => {
  const service = await session.createService(20);
  await session.awaitRunning(service, 20);
  await sleep(SETTLE_MS);
  const update = async () => {
    const { Version } = await session.call<{ Version: { Index: number } }>(
      'GET',
      `/services/${service}`,
    );
    const spec = session.serviceSpec(service, 20, 'V=2');
    await session.call('POST', `/services/${service}/update?version=${Version.Index}`, spec);
    await session.awaitRunning(service, 20, 'V=2');
  };
  record('rolling update of 20 tasks, ms', await elapsedMs(update));
  await session.removeService(service);
};

const api: Scenario = async (session, record) => {
  const Data = Buffer.alloc(256, 'x').toString('base64');
  const createConfig = () =>
    session.call('POST', '/configs/create', { Name: session.newName(), Data });
  await repeat(10, 1, createConfig);
  record('200 config creates, 1 client, ms', await elapsedMs(() => repeat(200, 1, createConfig)));
  const services: string[] = [];
  const createService = async () => services.push(await session.createService(0));
  record('200 service creates, 1 client, ms', await elapsedMs(() => repeat(200, 1, createService)));
  record(
    '800 service creates, 8 clients, ms',
    await elapsedMs(() => repeat(800, 8, createService)),
  );
  const read = async (title: string, count: number, path: (index: number) => string) =>
    record(
      `${title}, ms`,
      median(await repeat(count, 1, (index) => session.call('GET', path(index)))),
    );
  await read('list 1,000 services', 20, () => '/services');
  const byName = (index: number) => encodeURIComponent(JSON.stringify({ name: [services[index]] }));
  await read('filtered list', 20, (index) => `/services?filters=${byName(index)}`);
  await read('service inspect', 200, (index) => `/services/${services[index]}`);
  await repeat(services.length, 8, (index) =>
    session.call('DELETE', `/services/${services[index]}`),
  );
};

/** Runs containers through three operations each, and measures how much memory shoald still holds afterwards. */
const churn: Scenario = async (session, record) => {
  await repeat(CHURNED_CONTAINERS, 4, async () => {
    const { Id } = await session.call<{ Id: string }>('POST', '/containers/create', {
      Image: IMAGE,
      Cmd: ['true'],
    });
    await session.call('POST', `/containers/${Id}/start`);
    await session.call('DELETE', `/containers/${Id}?force=1`);
  });
  await sleep(IDLE_MS);
  record(
    'memory of shoald after 3,300 container operations, MiB',
    await session.memoryMiB(session.manager, /^shoald /),
  );
};

const join: Scenario = async (session, record) => {
  const { cluster, manager } = session;
  const { JoinTokens } = await session.call<{ JoinTokens: { Worker: string; Manager: string } }>(
    'GET',
    '/swarm',
  );
  for (const role of ['Worker', 'Manager'] as const) {
    const name = `h${cluster.hosts.length + (role === 'Worker' ? 1 : 2)}`;
    const host = await cluster.add(name, '--root', session.root);
    await sleep(SETTLE_MS);
    const request = {
      ListenAddr: `${host.address}:2377`,
      AdvertiseAddr: host.address,
      RemoteAddrs: [`${manager.address}:2377`],
      JoinToken: JoinTokens[role],
    };
    const isReady = async () =>
      (await cluster.nodes(manager)).some(
        ({ Description, Status, ManagerStatus }) =>
          Description?.Hostname === name &&
          Status.State === 'ready' &&
          (role === 'Worker' || ManagerStatus?.Reachability === 'reachable'),
      );
    const joinHost = async () => {
      await session.call('POST', '/swarm/join', request, host);
      await poll(`${name} to be ready`, isReady);
    };
    record(`join a ${role.toLowerCase()}, ms`, await elapsedMs(joinHost));
  }
};

/** The scenarios in the order in which they run. `join` is last, because its hosts stay in the cluster. */
export const SCENARIOS = { memory, tasks, rolling, api, churn, join };
