import { hash } from 'node:crypto';
import { closeSync, fchmodSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname } from 'node:path';
import type { Clock } from '../../../../../shared/clock.ts';
import type { Log } from '../../../../../shared/log.ts';
import { parseIp } from '../../../../../shared/model/network/cidr.ts';
import { readTextOrEmpty } from '../../../../host/process/io/processes.ts';
import { destroySockets } from '../../../connections/io/destroy-sockets.ts';
import { BacklogClient } from '../../backlog/io/client.ts';
import { RequestQueue } from '../../queue/request-queue.ts';
import { HaproxyController } from '../controller.ts';
import { layoutOf } from '../layout.ts';
import type { QueueRule } from '../queue-loop.ts';
import { MAX_FILES } from '../share-rules.ts';
import type { Files, Haproxy, ProxyProcess } from '../types.ts';
import type { TaskConnection } from '../waiting-requests.ts';
import { unixSockets } from './sockets.ts';

const MAX_THREADS = 8;

type Options = Readonly<{
  process: ProxyProcess;
  /** The proxy's network namespace. */
  netnsPath: string;
  /** Called when the proxy starts to hold a request. */
  onHeld: () => void;
  /** Called when requests start to wait in a queue. */
  onWaiting: () => void;
  /** Replaces the rule of the request queues. */
  createQueue?: ((fixedLimit: number | undefined) => QueueRule) | undefined;
  /** Called when the reason changes for which the proxy cannot apply some changes. */
  onProblem: (problem: string | undefined) => void;
  /** Overrides the limit on file descriptors, which the proxy inherits from this process. */
  maxFiles?: number | undefined;
  clock: Clock;
  log: Log;
}>;

/** Returns the proxy. Its process starts with the first update. */
export function openHaproxy(options: Options): Haproxy {
  return new HaproxyController({
    ...options,
    layout: layoutOf(options.process),
    listeners: options.process.listeners,
    threads: Math.min(availableParallelism(), MAX_THREADS),
    maxFiles: options.maxFiles ?? Math.min(fileLimit(), MAX_FILES),
    createQueue: options.createQueue ?? ((fixedLimit) => new RequestQueue(fixedLimit)),
    backlogs: new BacklogClient(options.netnsPath, options.clock),
    sockets: unixSockets,
    files,
    abort: (connections) => abortIn(options.netnsPath, connections),
    digest: (text) => hash('sha256', text).slice(0, 24),
  });
}

function abortIn(netnsPath: string, connections: readonly TaskConnection[]): Promise<number> {
  const keys = new Set(
    connections.map((each) => `${each.sourcePort} ${parseIp(each.address)?.value} ${each.port}`),
  );
  return destroySockets(netnsPath, ({ sourcePort, destination, destinationPort }) =>
    keys.has(`${sourcePort} ${destination.value} ${destinationPort}`),
  );
}

function fileLimit(): number {
  return Number(
    /^Max open files +\S+ +(\d+)/m.exec(readTextOrEmpty('/proc/self/limits'))?.[1] ?? MAX_FILES,
  );
}

/** The proxy's user can write to the directory, so these functions never follow a symbolic link in it. */
const files: Files = {
  write(path, content) {
    const temporary = `${dirname(path)}/file.tmp`;
    rmSync(temporary, { force: true });
    const fd = openSync(temporary, 'wx');
    try {
      fchmodSync(fd, 0o644);
      writeFileSync(fd, content);
    } finally {
      closeSync(fd);
    }
    renameSync(temporary, path);
  },
  remove: (path) => rmSync(path, { force: true }),
};
