// Compares the cost of task restarts on hosts that have too little CPU time with their cost on the same hosts without a limit.
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sum } from '../scale/measure.ts';
import type { Scenario } from './scenario.ts';
import { poll, type Session } from './session.ts';

const CGROUPS = '/sys/fs/cgroup';
/** A tenth of a core, in the default period of 100 ms. Each of a host's daemons then gets a few percent. */
const QUOTA_US = 10_000;
const STARVED_MS = 25_000;
const CALM_RESTARTS = 30;
const REPLICAS = 6;

export const starved: Scenario = {
  only: 'shoal',
  async round(session, record) {
    const directory = await mkdtemp(`${tmpdir()}/shoal-starved-`);
    try {
      const { service, starts } = await restartForever(session, directory);
      const measure = async (wait: (startsBefore: number) => Promise<void>) => {
        const before = await starts();
        const { cpuMs } = await session.cost(() => wait(before));
        return cpuMs / ((await starts()) - before);
      };
      const measureCalm = () =>
        measure((before) =>
          poll('tasks to restart', async () => (await starts()) >= before + CALM_RESTARTS),
        );
      await measureCalm(); // Warms up the daemons.
      const calmBeforeMs = await measureCalm();
      const lostBefore = await lostSessions(session);
      await limitHosts(session, QUOTA_US);
      const starvedMs = await measure(() => sleep(STARVED_MS));
      await limitHosts(session, undefined);
      const calmMs = (calmBeforeMs + (await measureCalm())) / 2;
      record('restart a task on a calm host, ms of CPU time', calmMs);
      record('restart a task on a starved host, ms of CPU time', starvedMs);
      record('CPU time of a restart, starved to calm', starvedMs / calmMs);
      record('sessions lost on starved hosts', (await lostSessions(session)) - lostBefore);
      await session.removeService(service);
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  },
};

/** Creates a service whose tasks append a byte to a file and exit, so that counting them costs the hosts nothing. */
async function restartForever(session: Session, directory: string) {
  const service = session.newName();
  const file = `${directory}/starts`;
  await writeFile(file, '');
  await session.call('POST', '/services/create', {
    Name: service,
    TaskTemplate: {
      ContainerSpec: {
        Image: session.image,
        Command: ['sh', '-c', 'echo >>/counter/starts'],
        Mounts: [{ Type: 'bind', Source: directory, Target: '/counter' }],
      },
      // An explicit delay, here 1 ms, turns the restart backoff off.
      RestartPolicy: { Condition: 'any', Delay: 1_000_000 },
    },
    Mode: { Replicated: { Replicas: REPLICAS } },
  });
  return { service, starts: async () => (await stat(file)).size };
}

async function lostSessions({ cluster }: Session): Promise<number> {
  const logs = await Promise.all(
    cluster.hosts.map(({ socket }) => readFile(`${dirname(socket)}/shoald.log`, 'utf8')),
  );
  return sum(logs.map((log) => log.match(/ session lost /g)?.length ?? 0));
}

/** Sets or removes the CPU quota of each host, which includes its containers. */
async function limitHosts({ cluster }: Session, quotaUs: number | undefined): Promise<void> {
  const group = `shoal-${cluster.name}`;
  const isV2 = existsSync(`${CGROUPS}/cgroup.controllers`);
  if (isV2) await writeFile(`${CGROUPS}/${group}/cgroup.subtree_control`, '+cpu');
  for (const { name } of cluster.hosts) {
    const host = `${group}/${name}`;
    if (isV2) await writeFile(`${CGROUPS}/${host}/cpu.max`, String(quotaUs ?? 'max'));
    else {
      await enterCpuHierarchy(`${host}/sys`);
      await writeFile(`${CGROUPS}/cpu/${host}/cpu.cfs_quota_us`, String(quotaUs ?? -1));
    }
  }
}

/** With cgroup v1, a host's daemons have a cgroup for `cpuacct`, but `cpu` can be a separate hierarchy. */
async function enterCpuHierarchy(cgroup: string): Promise<void> {
  await mkdir(`${CGROUPS}/cpu/${cgroup}`, { recursive: true });
  const pids = await readFile(`${CGROUPS}/cpuacct/${cgroup}/cgroup.procs`, 'utf8');
  for (const pid of pids.trim().split('\n')) {
    await writeFile(`${CGROUPS}/cpu/${cgroup}/cgroup.procs`, pid).catch(
      (error: NodeJS.ErrnoException) => {
        if (error.code !== 'ESRCH') throw error;
      },
    );
  }
}
