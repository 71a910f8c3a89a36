import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../scale/measure.ts';
import { logs } from './logs.ts';
import { elapsedMs, poll, repeat, type Session } from './session.ts';

/** Records a figure. For every figure, a lower value is better. */
type Recorder = (title: string, value: number) => void;
export type Scenario = (session: Session, record: Recorder) => Promise<void>;

const SETTLE_MS = 1_500;
/** Long enough for the daemons' idle garbage collection. */
const IDLE_MS = 20_000;
const IDLE_CPU_WINDOW_MS = 10_000;
const CHURNED_CONTAINERS = 1_100;
/** Matches every process of a host except its init process and the processes in containers. */
const DAEMONS = /^(?!init |workload )/;

const idle =
  (when: string): Scenario =>
  async (session, record) => {
    await sleep(IDLE_MS);
    const hosts = await Promise.all(
      session.cluster.hosts.map((host) => session.memoryMiB(host, DAEMONS)),
    );
    record(`memory of an idle manager host ${when}, MiB`, median(hosts));
    const before = await session.cpuSeconds();
    await sleep(IDLE_CPU_WINDOW_MS);
    const usedMs = ((await session.cpuSeconds()) - before) * 1000;
    record(
      `CPU usage of the idle cluster ${when}, % of a core`,
      (usedMs / IDLE_CPU_WINDOW_MS) * 100,
    );
  };

const density: Scenario = async (session, record) => {
  const host = await session.follower();
  const service = await session.createService(50, `node.hostname==${host.name}`);
  await session.awaitRunning(service, 50);
  await sleep(IDLE_MS);
  record('memory of a host with 50 containers, MiB', await session.memoryMiB(host, DAEMONS));
  await session.removeService(service);
};

const run: Scenario = async ({ cluster, manager, image }, record) => {
  const durationsMs = await repeat(15, 1, () => cluster.ok(manager, 'run --rm', image, 'true'));
  record('docker run --rm, ms', median(durationsMs));
};

const tasks: Scenario = async (session, record) => {
  for (const count of [1, 10, 50, 100]) {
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

/** Runs containers through three operations each, and measures how much memory the daemon still holds afterwards. */
const churn: Scenario = async (session, record) => {
  await repeat(CHURNED_CONTAINERS, 4, async () => {
    const { Id } = await session.call<{ Id: string }>('POST', '/containers/create', {
      Image: session.image,
      Cmd: ['true'],
    });
    await session.call('POST', `/containers/${Id}/start`);
    await session.call('DELETE', `/containers/${Id}?force=1`);
  });
  await sleep(IDLE_MS);
  record(
    'memory of the daemon after 3,300 container operations, MiB',
    await session.memoryMiB(session.manager, /^(shoald|dockerd) /),
  );
};

/** Kills a follower that runs 10 of a service's 30 tasks. */
const failover: Scenario = async (session, record) => {
  const service = await session.createService(30);
  await session.awaitRunning(service, 30);
  await sleep(SETTLE_MS);
  const host = await session.follower();
  const node = await session.nodeId(host);
  const fail = async () => {
    await session.cluster.local('kill', '--host', host.name);
    await session.awaitReplaced(session.manager, service, 30, node);
  };
  record('a host fails, until its tasks run elsewhere, ms', await elapsedMs(fail));
  await session.revive(host);
  await session.removeService(service);
};

/** Kills the leader, which runs 3 of a service's 9 tasks. */
const election: Scenario = async (session, record) => {
  const { cluster } = session;
  const service = await session.createService(9);
  await session.awaitRunning(service, 9);
  await sleep(SETTLE_MS);
  const leader = await cluster.leader(session.manager);
  const node = await session.nodeId(leader);
  const killedAtMs = performance.now();
  await cluster.local('kill', '--host', leader.name);
  const writtenAtMs = await session.firstWriteAtMs(cluster.hosts.filter((host) => host !== leader));
  record('the leader fails, until the next write, ms', writtenAtMs - killedAtMs);
  await session.awaitReplaced(cluster.host(leader === session.manager ? 2 : 1), service, 9, node);
  record('the leader fails, until its tasks run elsewhere, ms', performance.now() - killedAtMs);
  await session.revive(leader);
  await session.removeService(service);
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

/** The scenarios whose results depend on the heartbeat period. */
export const FAILURE_SCENARIOS = { failover, election };

/** The scenarios in the order in which they run. `join` is last, because its hosts stay in the cluster. */
export const SCENARIOS = {
  memory: idle('when new'),
  density,
  tasks,
  run,
  rolling,
  rested: idle('after activity'),
  api,
  logs,
  churn,
  ...FAILURE_SCENARIOS,
  join,
};
