// The step of cluster.ts that measures the cost of lists for the manager and for shoald.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { dirname, join } from 'node:path';
import type { Manager } from './managers.ts';
import { bytesText, cpuSeconds, median, memoryMiB } from './measure.ts';

const REPETITIONS = 3;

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

/** Prints the cost of each command. The manager's CPU time includes its work for the sessions. */
export async function measureApi(manager: Manager): Promise<void> {
  const { control, start } = manager;
  const socket = join(dirname(start.socketPath), 'engine.sock');
  const engine = fork(new URL('engine.ts', import.meta.url), [start.socketPath, socket], {
    env: { ...process.env, MALLOC_ARENA_MAX: '1' },
  });
  await once(engine, 'message');
  const pid = engine.pid ?? 0;
  const { id } = await control.get('service', 's2');
  const { objects: tasks } = await control.list('task', { serviceIds: [id] });
  const by = (filters: object) => `filters=${encodeURIComponent(JSON.stringify(filters))}`;
  const ofService = `/tasks?${by({ service: [id] })}`;
  const nodes = [...new Set(tasks.map(({ nodeId }) => `/nodes/${nodeId}`))];
  const calls =
    (...paths: string[]) =>
    async () => {
      let bytes = 0;
      for (const path of paths) bytes += await bytesOf(socket, path);
      return bytes;
    };
  // The API calls of each command. The one that needs the most memory is last, because the peak never decreases.
  const cases: [string, () => Promise<number>][] = [
    ['service inspect', calls('/services/s2')],
    ['docker service ps', calls(`/services?${by({ name: ['s2'] })}`, ofService, ...nodes)],
    ['shoal service ps', calls('/services/s2', ofService, '/nodes')],
    ['node ls', calls('/nodes')],
    ['service ls', calls('/services?status=true')],
    ['tasks by label, none', calls(`/tasks?${by({ label: ['stack=none'] })}`)],
    ['metrics of the manager', () => control.metrics().then(() => 0)],
    ['all tasks', calls('/tasks')],
  ];
  try {
    for (const [title, call] of cases) {
      const runs: { wall: number; manager: number; engine: number; bytes: number }[] = [];
      const sinceMs = Date.now();
      for (let i = 0; i < REPETITIONS; i++) {
        const [startMs, ofManager, ofEngine] = [Date.now(), manager.cpuSeconds, cpuSeconds(pid)];
        const bytes = await call();
        const wall = Date.now() - startMs;
        const used = (manager.cpuSeconds - ofManager) * 1000;
        runs.push({ wall, bytes, manager: used, engine: (cpuSeconds(pid) - ofEngine) * 1000 });
      }
      const of = (key: keyof (typeof runs)[number]) => median(runs.map((run) => run[key]));
      console.log(
        `  api: ${title.padEnd(24)} wall ${of('wall')} ms | cpu manager ${of('manager').toFixed(0)} ms,`,
        `shoald ${of('engine').toFixed(0)} ms | ${bytesText(of('bytes'))} |`,
        `peak of shoald ${memoryMiB(pid, 'VmHWM').toFixed(0)} MiB |`,
        `turn ${manager.longestTurnMs(sinceMs)} ms`,
      );
    }
  } finally {
    engine.disconnect();
  }
}
