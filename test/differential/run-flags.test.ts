// Compares inspect and list for each row of the table of `docker run` flags, and for seeded combinations of the flags.
import { existsSync } from 'node:fs';
import { IMAGE } from '../e2e/support/cluster.ts';
import {
  cleanUpFlagHost,
  flagsOf,
  GROUPS,
  prepareFlagHost,
  REFUSED,
} from '../e2e/support/run-flag-table.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { observeContainer, remove } from './support/containers.ts';
import type { Engine } from './support/engine.ts';
import { differentialSuite, IS_FULL_RUN, pick, SEED } from './support/suite.ts';

const compare = differentialSuite({
  name: 'df',
  section: 'Flags of docker run',
  prepare: ({ running }) => prepareFlagHost(running.cluster, running.host),
  cleanUp: ({ running }) => cleanUpFlagHost(running.cluster, running.host),
});

/** Flags that only the CLI handles. The scenario sets --name itself, and dockerd needs NVIDIA's hook for --gpus. */
const LEFT_OUT = [
  ...['--cidfile', '--detach-keys', '--sig-proxy=false', '--use-api-socket'],
  ...['--name', '--gpus'],
];
const isCompared = ([flag = '']: string[]) => !LEFT_OUT.includes(flag);
const rows = Object.entries(GROUPS).map(
  ([title, group]) => [title, flagsOf(group).filter(isCompared)] as const,
);

/** Flags with a listed difference get a kind of their own, so that the same fields are still compared for all others. */
function containerKind(flags: readonly string[]): string {
  const isPublished =
    flags.some((flag) => flag.startsWith('--publish')) && !flags.includes('--ip6');
  return `${flags.includes('--uts') ? 'host-uts-' : ''}${isPublished ? 'ipv4-ports-' : ''}container`;
}

/** Records a container with `flags` before it starts, while it runs and after it has exited. Reports whether it was created. */
async function lifeWith(engine: Engine, flags: readonly string[]): Promise<boolean> {
  const args = ['create', '--name', 'subject', ...flags, IMAGE, 'sleep', '1000'];
  const kind = flags.some((word) => word.startsWith('type=image'))
    ? 'image-mount-create'
    : 'create';
  const { code } = await engine.observeCli(kind, args);
  if (code !== 0) return false;
  const label = flags.join(' ');
  const observe = (when: string) =>
    observeContainer(engine, 'subject', `${when}: ${label}`, {}, containerKind(flags));
  await observe('created');
  const { status } = await engine.observe('start', 'POST /containers/subject/start', { label });
  // The results of health checks depend on timing. container.test.ts compares them.
  if (status === 204 && !flags.includes('--health-cmd')) {
    await observe('running');
    // With --init or --pid host, any other signal would race with the SIGKILL that follows it.
    await engine.request('POST /containers/subject/stop?t=0&signal=KILL');
    await observe('exited');
  }
  await remove(engine, 'subject');
  return true;
}

/** Cgroup v2 has no real-time CPU budgets, so both engines must reject these flags there. */
const hasRealtime = existsSync('/sys/fs/cgroup/cpu/cpu.rt_runtime_us');
const isSupported = ([flag = '']: string[]) => hasRealtime || !flag.startsWith('--cpu-rt-');

for (const [title, flags] of rows) {
  compare(`docker run: ${title}`, async (engine) => {
    if (!(await lifeWith(engine, flags.filter(isSupported).flat())))
      throw new Error(`${engine.running.name} refused the row`);
    if (!flags.every(isSupported)) await lifeWith(engine, flags.flat());
  });
}

compare('docker run: a missing device fails as in Docker', async (engine) => {
  for (const flag of ['--device=/dev/nosuch', '--device-write-bps=/dev/nosuch:1mb']) {
    const args = ['--network', 'none', flag, IMAGE, 'true'];
    await engine.observeCli('missing-device-run', ['run', '--rm', ...args]);
    const { code, stdout } = await engine.observeCli('missing-device-create', ['create', ...args]);
    if (code === 0) await remove(engine, stdout.trim());
  }
});

compare('docker run: flags that Shoal rejects are compared with Docker', async (engine) => {
  for (const [flag, [value]] of Object.entries(REFUSED)) {
    await lifeWith(engine, ['--network', 'none', `--${flag}`, value]);
  }
});

const allFlags = rows.flatMap(([, flags]) => flags);
for (let i = 0; i < (IS_FULL_RUN ? 60 : 6); i++) {
  const flags = pick(allFlags, 5, new SeededRandom(SEED * 1000 + i)).flat();
  compare(`docker run: combination ${i} of seed ${SEED}`, async (engine) => {
    await lifeWith(engine, flags);
  });
}
