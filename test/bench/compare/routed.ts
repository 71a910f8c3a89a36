// The CPU time that HTTP routes and health checks cost.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Scenario } from './scenario.ts';
import { poll, type Session } from './session.ts';

const REPLICAS = 12;
/** Covers the work that follows the last start, such as saving the proxies' files. */
const AFTERMATH_MS = 1_200;
const IDLE_SERVICES = 20;
const CHECK_INTERVAL_MS = 10_000;
/** Long enough for the daemons' idle garbage collection. */
const SETTLE_MS = 10_000;
/** A multiple of the interval, so that every task is checked equally often. */
const CPU_WINDOW_MS = 2 * CHECK_INTERVAL_MS;

type Spec = ReturnType<typeof webSpec>;

/** Returns the spec of a web server that has no route, health check or network. */
function webSpec(session: Session, name: string, replicas: number, env = 'V=1') {
  const spec = session.serviceSpec(name, replicas, env);
  spec.TaskTemplate.ContainerSpec.Command = ['sh', '-c', 'trap "exit 0" TERM; httpd -f & wait'];
  return spec;
}

/** Adds a route, which Swarm ignores, and a health check. The check runs `true`, so its cost is that of the engine. */
function withRoute(spec: Spec, intervalMs: number, networks: readonly string[] = []) {
  const Healthcheck = { Test: ['CMD', 'true'], Interval: intervalMs * 1e6 };
  return {
    ...spec,
    Labels: { 'shoal.http.host': `${spec.Name}.test`, 'shoal.http.redirect': 'false' },
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...spec.TaskTemplate.ContainerSpec, Healthcheck },
      Networks: networks.map((Target) => ({ Target })),
    },
  };
}

/** Waits until the proxy of every host serves the service. */
async function awaitRoute({ cluster }: Session, service: string): Promise<void> {
  for (const host of cluster.hosts) {
    const curl = ['curl', '-fs', '--noproxy', '*', '-H', `Host: ${service}.test`];
    await poll(`the route of ${service}`, async () => {
      const url = `http://${host.address}/cgi-bin/index.cgi`;
      return (await cluster.exec(host, ...curl, url)).code === 0;
    });
  }
}

/** Returns the CPU time per task of a rolling update. */
async function replaceTasks(session: Session, spec: Spec, env: string): Promise<number> {
  const path = `/services/${spec.Name}`;
  const { Version } = await session.call<{ Version: { Index: number } }>('GET', path);
  const { cpuMs } = await session.cost(async () => {
    await session.call('POST', `${path}/update?version=${Version.Index}`, spec);
    await session.awaitRunning(spec.Name, REPLICAS, env);
    await sleep(AFTERMATH_MS);
  });
  return cpuMs / REPLICAS;
}

async function removeServices(session: Session, [first, ...others]: readonly string[]) {
  for (const name of others) await session.call('DELETE', `/services/${name}`);
  if (first !== undefined) await session.removeService(first);
}

const [PLAIN, ROUTED] = ['bench-plain', 'bench-routed'];
const plainSpec = (session: Session, env?: string) => webSpec(session, PLAIN, REPLICAS, env);
/** The interval is Docker's default. Each task is replaced earlier, so only its first check runs. */
const routedSpec = (session: Session, env?: string) =>
  withRoute(webSpec(session, ROUTED, REPLICAS, env), 30_000);

/** Replaces the tasks of a service with a route and a health check, and those of the same service without either. */
export const routed: Scenario = {
  rounds: 2,
  only: 'shoal',
  async setUp(session) {
    for (const spec of [plainSpec(session), routedSpec(session)]) {
      await session.call('POST', '/services/create', spec);
      await session.awaitRunning(spec.Name, REPLICAS);
    }
    await awaitRoute(session, ROUTED);
  },
  async round(session, record) {
    const env = `V=${session.newName()}`;
    const plainMs = await replaceTasks(session, plainSpec(session, env), env);
    const routedMs = await replaceTasks(session, routedSpec(session, env), env);
    record('replace a plain task, ms of CPU time', plainMs);
    record('replace a routed task with a health check, ms of CPU time', routedMs);
    record('replace a routed task with a health check, to a plain task', routedMs / plainMs);
  },
  tearDown: (session) => removeServices(session, [PLAIN, ROUTED]),
};

/** Measures a cluster whose services are on one overlay network, have health checks, and receive no requests. */
export const routedIdle: Scenario = {
  simultaneous: true,
  async round(session, record) {
    const network = session.newName();
    await session.call('POST', '/networks/create', { Name: network, Driver: 'overlay' });
    const names = Array.from({ length: IDLE_SERVICES }, () => session.newName());
    for (const name of names) {
      const spec = withRoute(webSpec(session, name, 1), CHECK_INTERVAL_MS, [network]);
      await session.call('POST', '/services/create', spec);
    }
    for (const name of names) await session.awaitRunning(name, 1);
    await sleep(SETTLE_MS);
    const { cpuMs, elapsedMs } = await session.cost(() => sleep(CPU_WINDOW_MS));
    if (session.system.kind === 'this checkout') await awaitRoute(session, names[0] ?? '');
    record(
      `CPU usage with ${IDLE_SERVICES} idle routed services that have health checks, % of a core`,
      (cpuMs / elapsedMs) * 100,
    );
    await removeServices(session, names);
    await poll('the network to be removed', async () => {
      const { cluster, manager } = session;
      return (await cluster.api(manager, 'DELETE', `/networks/${network}`)).status === 204;
    });
  },
};
