// Notices a step or a job that runs a server, and therefore never exits.
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import type { Diagnosis } from '../../../shared/reasons/codes.ts';
import { EVIDENCE_MS } from './health-diagnosis.ts';
import { isTcp, type ReadPorts, withProtocol } from './listening.ts';
import { portsText, tcpPorts } from './port-watch.ts';
import { networkOwnerName } from './shared-network.ts';

const POLL_MS = 1_000;

/** Returns the TCP ports by which a task that has to exit shows that it runs a server. Other tasks have none. */
export function serverPorts(task: Task, exposed: readonly string[]): ReadonlySet<string> {
  const { spec, preStart, jobIteration, serviceLabels } = task;
  const isWatchedJob =
    jobIteration !== undefined &&
    hasComposeLifecycle(serviceLabels) &&
    spec?.container?.healthcheck?.test[0] !== 'NONE';
  const isWatched = preStart ? preStart.servicePorts !== undefined : isWatchedJob;
  // The sockets of a shared network can belong to another process.
  if (!isWatched || usesHostNetwork(spec) || networkOwnerName(task) !== undefined) return new Set();
  const served = [
    ...routePorts(routesOfTask(task)),
    ...(preStart?.servicePorts?.ports ?? task.ports.map(({ targetPort }) => targetPort)),
  ];
  return new Set([...served.map(String), ...exposed].map(withProtocol).filter(isTcp));
}

type Options = Readonly<{
  ports: ReadonlySet<string>;
  readPorts: ReadPorts;
  clock: Clock;
  signal: AbortSignal;
  /** Receives undefined when the process has closed the ports again. */
  onChange: (diagnosis: Diagnosis | undefined) => void;
}>;

/** Polls the ports of a process until the signal aborts. A temporary server on a loopback address does not count. */
export async function watchForServer(options: Options): Promise<void> {
  const { ports, readPorts, clock, signal, onChange } = options;
  let sinceMs: number | undefined;
  let stage = 0;
  while (ports.size > 0 && !signal.aborted) {
    const open = tcpPorts(await readPorts()).filter((port) => ports.has(`${port}/tcp`));
    if (signal.aborted) return;
    const nowMs = clock.monotonicMs();
    sinceMs = open.length > 0 ? (sinceMs ?? nowMs) : undefined;
    const lastedMs = nowMs - (sinceMs ?? nowMs);
    const isCertain = lastedMs >= EVIDENCE_MS.certain;
    const reached = Number(lastedMs >= EVIDENCE_MS.reported) + Number(isCertain);
    if (reached !== stage)
      onChange(reached ? { code: 'runs-server', open: portsText(open), isCertain } : undefined);
    stage = reached;
    await sleepOrAbort(clock, POLL_MS, signal);
  }
}
