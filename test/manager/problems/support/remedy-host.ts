// A manager host with the leader's loops for problems, backups, plans and autoscaling, and the real client.

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { Autoscaler } from '../../../../manager/autoscaler/autoscaler.ts';
import { decide } from '../../../../manager/autoscaler/decide.ts';
import { emptyCounts } from '../../../../manager/integrations/traffic/counts.ts';
import { runBackups } from '../../../../manager/operations/backups/runner.ts';
import { runBackupVerification } from '../../../../manager/operations/backups/verification.ts';
import { runMaintenance } from '../../../../manager/operations/maintenance/runner.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { BackupFileError } from '../../../../shared/backups/format.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { NODE_TAG_DIGEST_PATH } from '../../../../shared/docker/tag-digest.ts';
import { Cluster, Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { CLI } from '../../../support/cli.ts';
import { type Docker, EngineHost } from '../../../support/engine-host.ts';
import { trackProblems } from '../../../support/problems.ts';
import { until } from '../../../support/until.ts';
import { Outside } from '../../autoscaler/leader-fixture.ts';
import { memoryTarget, noImages } from '../../operations/backups/support.ts';

export type RemedyHost = Awaited<ReturnType<typeof remedyHost>>;

/** Returns a clock on which `skip` lets time pass at once. Its timers check their time every few milliseconds. */
function skippingClock() {
  let skippedMs = 0;
  const clock: Clock = {
    now: () => systemClock.now() + skippedMs,
    monotonicMs: () => systemClock.monotonicMs() + skippedMs,
    after(delayMs, fn) {
      const dueMs = clock.monotonicMs() + delayMs;
      const timer = setInterval(() => {
        if (clock.monotonicMs() < dueMs) return;
        clearInterval(timer);
        fn();
      }, 20);
      return { cancel: () => clearInterval(timer) };
    },
  };
  const skip = (ms: number) => {
    skippedMs += ms;
  };
  return { clock, skip };
}

/** Returns the traffic of every autoscaled service. */
function busy(windowMs: number) {
  const requests = (35 * windowMs) / 1000;
  const counts = { ...emptyCounts(), arrived: requests, requests };
  return { requestsPerSecond: 35, errorsPerSecond: 0, concurrent: 1, counts, windowMs };
}

export async function remedyHost() {
  const host = await EngineHost.start();
  const { store, writer, consensus } = host;
  const { clock, skip } = skippingClock();
  const stop = new AbortController();
  const { files, target } = memoryTarget();
  const faults = { isTargetDown: false, damaged: new Set<string>(), tagDigest: '' };
  const deps = {
    store,
    writer,
    consensus,
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
  };
  const openStore = () => {
    if (faults.isTargetDown) throw new Error('the target is down');
    return target;
  };
  const autoscaler = new Autoscaler({
    ...deps,
    clock,
    decide,
    traffic: { recent: (_id, windowMs) => busy(windowMs), queue: () => undefined },
    openOutside: () => new Outside(),
  });
  host.autoscaling = async (request) => autoscaler.describe(request);
  const getFromNode = async (_node: unknown, path: string) => {
    if (path !== NODE_TAG_DIGEST_PATH || faults.tagDigest === '')
      throw new Error('the node does not respond');
    return { status: 200, chunks: Readable.from([JSON.stringify({ Digest: faults.tagDigest })]) };
  };
  const loops = [
    autoscaler.run(stop.signal),
    trackProblems({ ...deps, clock, getFromNode }, stop.signal),
    runMaintenance({ ...deps, getFromNode }, stop.signal),
    runBackups(
      {
        ...deps,
        openStore,
        uncompress: (archive) => archive,
        async *seal(_passphrase, messages) {
          for await (const bytes of messages) yield { bytes };
        },
        getFromNode: async () => ({ status: 200, chunks: Readable.from(['{"Own": []}']) }),
        backUpImages: noImages,
        pruneImages: async () => undefined,
      },
      stop.signal,
    ),
    runBackupVerification(
      {
        ...deps,
        openStore,
        async verify({ name }) {
          if (faults.damaged.has(name)) throw new BackupFileError('the file is damaged');
        },
        verifyImages: async () => undefined,
      },
      stop.signal,
    ),
  ];
  const run = (args: readonly string[]) =>
    new Promise<Docker>((resolve) => {
      const env = {
        ...process.env,
        DOCKER_HOST: `unix://${host.socketPath}`,
        DOCKER_CONFIG: host.folder,
      };
      execFile(
        process.execPath,
        [CLI, ...args],
        { cwd: host.folder, env, timeout: 100_000 },
        (error, stdout, stderr) =>
          resolve({ code: error ? Number(error.code ?? -1) : 0, stdout, stderr }),
      ).stdin?.end('a test passphrase');
    });
  const shoal = async (line: string, exits = [0]) => {
    const { code, stderr } = await run(line.split(' '));
    if (!exits.includes(code)) throw new Error(`shoal ${line} exited with ${code}: ${stderr}`);
  };
  /** Repeats a write that a loop has overtaken. */
  const write = (action: () => ReturnType<typeof updateAction>) =>
    until('a write', () => writer.write([action()]).then(() => true));
  return {
    store,
    writer,
    files,
    faults,
    skip,
    run,
    shoal,
    async docker(line: string) {
      const { code, stderr } = await host.docker(line.split(' '));
      if (code !== 0) throw new Error(`docker ${line} exited with ${code}: ${stderr}`);
    },
    /** The hosts reject the tasks of an image whose name starts with `missing`. */
    async deploy(services: string, exits = [0], flags = '') {
      await writeFile(join(host.folder, 'compose.yaml'), `services: {${services}}`);
      await shoal(`stack deploy --resolve-image never ${flags}shop`, exits);
    },
    changeCluster: (change: (stored: Cluster) => Parameters<typeof Cluster.fromPartial>[0]) =>
      write(() => {
        const stored = store.cluster() as Cluster;
        return updateAction('cluster', Cluster.fromPartial({ ...stored, ...change(stored) }));
      }),
    changeWorker: (change: (stored: Node) => Parameters<typeof Node.fromPartial>[0]) =>
      write(() => {
        const stored = [...store.all('node')].find(({ id }) => id !== host.self.id) as Node;
        return updateAction('node', Node.fromPartial({ ...stored, ...change(stored) }));
      }),
    async close() {
      stop.abort(new Error('the test is over'));
      await Promise.allSettled(loops);
      await host.close();
    },
  };
}
