import { setTimeout as sleep } from 'node:timers/promises';
import { settle } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { poll } from './session.ts';

const LINES_PER_TASK = 50_000;
const MARKER = 'method=GET path=/api/orders/';
/** Prints lines of about 100 bytes. Their random values make them about as compressible as an application's request log. */
const PRINT_LINES = `awk 'function r(n) { return int(rand() * n) } BEGIN { for (i = 0; i < ${LINES_PER_TASK}; i++)
  printf "%05d ${MARKER}%06d status=200 ms=%03d user=%05d trace=%06x%06x%06x%06x\\n",
    i, r(1e6), r(1e3), r(1e5), r(16e6), r(16e6), r(16e6), r(16e6) }'`;
const READ_TIMEOUT_MS = 600_000;

/**
 * Reads the logs of a service with one task on each host, and measures the CPU time of all hosts, which excludes the
 * client. It is the cluster's first large read, so the figure includes Node's compilation.
 */
export const logs: Scenario = {
  async round(session, record) {
    const { cluster, manager, image } = session;
    const name = session.newName();
    const Command = ['sh', '-c', `trap "exit 0" TERM; ${PRINT_LINES}; sleep 1000000 & wait`];
    await session.call('POST', '/services/create', {
      Name: name,
      TaskTemplate: { ContainerSpec: { Image: image, Command } },
      Mode: { Global: {} },
    });
    // `docker service logs` always requests the details, from which it takes the names of tasks and nodes.
    const count = async (tail: string, text: string) => {
      const path = `/services/${name}/logs?stdout=1&stderr=1&details=1&tail=${tail}`;
      const answer = await cluster.api(manager, 'GET', path, undefined, {
        timeoutMs: READ_TIMEOUT_MS,
      });
      return answer.text.split(text).length - 1;
    };
    const tasks = cluster.hosts.length;
    await poll('the last line of each task', async () => {
      await sleep(1_000);
      return (await count('1', `${LINES_PER_TASK - 1} ${MARKER}`)) === tasks;
    });
    await settle();
    let lines = 0;
    const { cpuMs } = await session.cost(async () => {
      lines = await count('all', MARKER);
    });
    if (lines !== tasks * LINES_PER_TASK) throw new Error(`service logs returned ${lines} lines`);
    record('service logs, µs of CPU time per line', (cpuMs * 1000) / lines);
    await session.removeService(name);
  },
};
