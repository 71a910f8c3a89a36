// The step of cluster.ts that measures the cost of lists for the manager and for shoald.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Manager } from './managers.ts';
import { bytesText, cpuSeconds, median, memoryMiB } from './measure.ts';

const REPETITIONS = 3;
const PROBE = fileURLToPath(new URL('probe.mjs', import.meta.url));
/** The probes report once a second. */
const PROBE_DELAY_MS = 1_100;

function bytesOf(socketPath: string, path: string): Promise<number> {
  return new Promise((resolve, reject) => {
    get({ socketPath, path }, (response) => {
      let bytes = 0;
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
      });
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve(bytes);
        else reject(new Error(`${path}: ${response.statusCode}`));
      });
    }).on('error', reject);
  });
}

/** Returns the longest turn that a probe has reported since the given time. */
function longestTurnMs(path: string, sinceMs: number): number {
  const rows = readFileSync(path, 'utf8').trim().split('\n');
  const recent = rows.map((row) => row.split(' ').map(Number)).filter(([at = 0]) => at > sinceMs);
  return Math.max(0, ...recent.map(([, ms = 0]) => ms));
}

/** Prints the cost of each command. The manager's CPU time includes its work for the sessions, and both include the probes. */
export async function measureApi(manager: Manager, withDashboard: boolean): Promise<void> {
  const { control, start } = manager;
  const socket = join(dirname(start.socketPath), 'engine.sock');
  const probe = `${socket}.probe`;
  const engine = fork(new URL('engine.ts', import.meta.url), [start.socketPath, socket], {
    env: { ...process.env, MALLOC_ARENA_MAX: '1', SCALE_PROBE: probe },
    execArgv: [...process.execArgv, '--import', PROBE],
  });
  await once(engine, 'message');
  const pid = engine.pid ?? 0;
  const switchProbes = () => {
    for (const each of [pid, manager.pid]) process.kill(each, 'SIGURG');
  };
  const measure = async (title: string, work: () => Promise<string>, repetitions = 1) => {
    switchProbes();
    await sleep(PROBE_DELAY_MS);
    writeFileSync(`/proc/${pid}/clear_refs`, '5'); // Resets the peak memory.
    const [sinceMs, startMiB] = [Date.now(), memoryMiB(pid)];
    const runs: { wall: number; manager: number; engine: number }[] = [];
    let remark = '';
    for (let i = 0; i < repetitions; i++) {
      const [startMs, ofManager, ofEngine] = [Date.now(), manager.cpuSeconds, cpuSeconds(pid)];
      remark = await work();
      runs.push({
        wall: Date.now() - startMs,
        manager: (manager.cpuSeconds - ofManager) * 1000,
        engine: (cpuSeconds(pid) - ofEngine) * 1000,
      });
    }
    await sleep(PROBE_DELAY_MS);
    const of = (key: keyof (typeof runs)[number]) => median(runs.map((run) => run[key])).toFixed(0);
    const growthMiB = memoryMiB(pid, 'VmHWM') - startMiB;
    console.log(
      `  api: ${title.padEnd(30)} wall ${of('wall')} ms | cpu manager ${of('manager')} ms, shoald ${of('engine')} ms |`,
      `turn manager ${manager.longestTurnMs(sinceMs)} ms, shoald ${longestTurnMs(probe, sinceMs)} ms |`,
      `shoald ${startMiB.toFixed(0)} + ${growthMiB.toFixed(0)} MiB | ${remark}`,
    );
    switchProbes();
    manager.saveProfile(title);
    await sleep(50); // Two pending signals of one kind would be delivered as one.
  };
  const { id } = await control.get('service', 's2');
  const { objects: tasks } = await control.list('task', { serviceIds: [id] });
  const by = (filters: object) => `filters=${encodeURIComponent(JSON.stringify(filters))}`;
  const ofService = `/tasks?${by({ service: [id] })}`;
  const nodeIds = [...new Set(tasks.map(({ nodeId }) => nodeId))];
  const nodes = nodeIds.map((nodeId) => `/nodes/${nodeId}`);
  const calls =
    (...paths: string[]) =>
    async () => {
      let bytes = 0;
      for (const path of paths) bytes += await bytesOf(socket, path);
      return bytesText(bytes);
    };
  // The API calls of each command.
  const cases: [string, () => Promise<string>][] = [
    ['nothing', calls()],
    ['service inspect', calls('/services/s2')],
    ['docker service ps', calls(`/services?${by({ name: ['s2'] })}`, ofService, ...nodes)],
    [
      'shoal service ps',
      calls('/services/s2', ofService, `/nodes?${by({ id: nodeIds.slice(0, 200) })}`),
    ],
    ['node ls', calls('/nodes')],
    ['service ls', calls('/services?status=true')],
    ['tasks by label, none', calls(`/tasks?${by({ label: ['stack=none'] })}`)],
    ['metrics', calls('/metrics')],
    ['all tasks', calls('/tasks')],
  ];
  try {
    for (const [title, call] of cases) await measure(title, call, REPETITIONS);
    if (!withDashboard) return;
    let commits = 0;
    const commit = async () => {
      const spec = { name: `commit-${commits++}`, data: Buffer.from('x') };
      await control.create({ kind: { $case: 'config', value: Config.fromPartial({ spec }) } });
    };
    const { measureDashboard } = await import('./dashboard.ts');
    await measureDashboard(socket, { commit, measure });
  } finally {
    engine.disconnect();
  }
}
