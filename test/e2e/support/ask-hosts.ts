import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Host, TestCluster } from './cluster.ts';

const LOCAL_CLUSTER = fileURLToPath(new URL('../../../deploy/local-cluster', import.meta.url));
const ASKER = fileURLToPath(new URL('asker.ts', import.meta.url));

export type Report = Readonly<{ asked: number; failed: readonly unknown[] }>;

/**
 * Sends a continuous series of requests from one host to a published port on `hosts`. Resolves after the first request,
 * so that the caller's next steps happen under load. The returned function stops the client and returns its report.
 */
export async function askHosts(
  cluster: Pick<TestCluster, 'name'>,
  from: Host,
  hosts: readonly Host[],
  portAndPath: string,
  { keepAlive = false } = {},
): Promise<() => Promise<Report>> {
  const urls = hosts.map(({ address }) => `http://${address}:${portAndPath}`);
  const child = spawn(
    LOCAL_CLUSTER,
    [
      ...['exec', '--name', cluster.name, '--host', from.name, '--', process.execPath, ASKER],
      ...(keepAlive ? ['--keep-alive'] : []),
      ...urls,
    ],
    { stdio: ['pipe', 'pipe', 'inherit'] },
  );
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  // Listen for the exit now, so that waiting does not hang if the process exits early.
  const ended = once(child, 'exit');
  child.stdin.on('error', () => undefined);
  const nextLine = async () => {
    const { value, done } = await lines.next();
    if (done) throw new Error(`the asker on ${from.name} ended early`);
    return value;
  };
  await nextLine();
  return async () => {
    child.stdin.end();
    const report = JSON.parse(await nextLine());
    await ended;
    return report;
  };
}
