// The memory and the CPU usage of hosts that do no work.
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../scale/measure.ts';
import type { Scenario } from './scenario.ts';
import { repeat } from './session.ts';

/** Long enough for the daemons' idle garbage collection. */
const IDLE_MS = 15_000;
const CPU_WINDOW_MS = 15_000;
const CHURNED_CONTAINERS = 1_100;
/** Matches every process of a host except its init process and the processes in containers. */
const DAEMONS = /^(?!init |workload )/;

export const idle = (when: string): Scenario => ({
  simultaneous: true,
  async round(session, record) {
    await sleep(IDLE_MS);
    const { cpuMs, elapsedMs } = await session.cost(() => sleep(CPU_WINDOW_MS));
    record(`CPU usage of the idle cluster ${when}, % of a core`, (cpuMs / elapsedMs) * 100);
    const hosts = await Promise.all(
      session.cluster.hosts.map((host) => session.memoryMiB(host, DAEMONS)),
    );
    record(`memory of an idle manager host ${when}, MiB`, median(hosts));
  },
});

export const density: Scenario = {
  simultaneous: true,
  async round(session, record) {
    const host = await session.follower();
    const service = await session.createService(50, `node.hostname==${host.name}`);
    await session.awaitRunning(service, 50);
    await sleep(IDLE_MS);
    record('memory of a host with 50 containers, MiB', await session.memoryMiB(host, DAEMONS));
    await session.removeService(service);
  },
};

/** Runs containers through three operations each, and measures how much memory the daemon still holds afterwards. */
export const churn: Scenario = {
  async round(session, record) {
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
  },
};
