// A routed service and PostgreSQL, and the load on them.
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  CURL,
  printed,
  run,
  type Server,
  shoal,
  startClient,
  succeeded,
  withInput,
} from '../servers.ts';

export type Scenario = Readonly<{
  all: readonly Server[];
  managers: readonly Server[];
  workers: readonly Server[];
  /** The time that an upgraded node has to come back. */
  timeoutMs: number;
  /** A temporary directory. */
  work: string;
}>;

export type Call = Readonly<{
  server: Server;
  sentMs: number;
  endMs: number;
  error: string | undefined;
}>;

export type Report = Readonly<{
  requests: readonly Call[];
  commits: readonly Call[];
  /** The ids of the acknowledged commits that the database does not have. */
  lost: readonly number[];
}>;

export const SITE = 'shop.test';
export const DATABASE_PORT = 5432;
/** client.ts prints this when every server has served a request and a commit. */
export const READY = 'the load has started';

export async function deployShop({ all, work }: Scenario): Promise<void> {
  const suite = process.env.VM_SUITE ?? 'bookworm';
  const storage = join(process.env.VM_CACHE ?? join(tmpdir(), 'shoal-vm'), `${suite}-storage`);
  const [web, postgres] = [join(work, 'web.tar'), join(storage, 'postgres.tar')];
  await run('sh', 'deploy/images/build.sh', web);
  await run('test/vm/build.sh', suite, 'storage');
  await run('test/vm/postgres-image.sh', join(storage, 'disk'), postgres);
  for (const archive of [web, postgres])
    await withInput('s1', `${CURL} -X POST -T - 'http://shoal/images/load?quiet=1'`, archive);
  const services = {
    web: {
      image: 'shoal-web:1',
      'x-http': { host: SITE, port: 80 },
      stop_grace_period: '60s',
      deploy: { replicas: all.length },
    },
    db: {
      image: 'shoal-postgres:1',
      ports: [`${DATABASE_PORT}:5432`],
      volumes: ['data:/var/lib/postgresql/data'],
      stop_grace_period: '60s',
      deploy: { placement: { constraints: ['node.role==worker'] } },
    },
  };
  const file = join(work, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services, volumes: { data: {} } }));
  await shoal('stack', 'deploy', '--yes', '-c', file, 'shop');
}

/** Runs `action` while client.ts sends requests and commits, and checks that no acknowledged commit is lost. */
export async function underLoad(
  { all, work }: Scenario,
  action: () => Promise<unknown>,
): Promise<Report> {
  const file = join(work, 'report.json');
  const client = startClient(
    process.execPath,
    join(import.meta.dirname, 'client.ts'),
    file,
    ...all,
  );
  await printed(client, new RegExp(READY));
  await action().finally(() => {
    client.interrupt();
    // The client writes its report even if the action has failed, and must do so before `work` is removed.
    return client.exited;
  });
  await succeeded(client);
  const report: Report = JSON.parse(await readFile(file, 'utf8'));
  assert.deepEqual(report.lost, [], 'acknowledged commits are missing');
  return report;
}

/** Returns one line for each call that failed. */
export function failures(calls: readonly Call[]): string[] {
  return calls
    .filter(({ error }) => error !== undefined)
    .map(({ server, sentMs, error }) => `${new Date(sentMs).toISOString()} ${server}: ${error}`);
}

export function summaryOf({ requests, commits }: Report): string {
  const served = (calls: readonly Call[], name: string) => {
    const times = calls.flatMap(({ sentMs, endMs, error }) => (error ? [] : endMs - sentMs));
    const slowest = (Math.max(...times) / 1_000).toFixed(1);
    return `${times.length} of ${calls.length} ${name} succeeded (slowest: ${slowest} s)`;
  };
  return `${served(requests, 'requests')}, ${served(commits, 'commits')}`;
}
