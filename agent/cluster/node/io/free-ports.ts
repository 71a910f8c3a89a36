import { createServer } from 'node:net';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';

/** A manager that has just been stopped may hold its ports briefly. */
const RELEASE_TIMEOUT_MS = 3_000;
const RETRY_MS = 100;

export type ListenAddress = Readonly<{ host: string; port: number }>;

/**
 * Checks that a new cluster's first manager can listen on its ports. A failure in the manager process would appear only
 * in the log. Throws `failed-precondition` with the port number.
 */
export async function requireFreePorts(
  wanted: readonly ListenAddress[],
  clock: Clock,
): Promise<void> {
  const end = clock.monotonicMs() + RELEASE_TIMEOUT_MS;
  for (const address of wanted) {
    while (await isInUse(address)) {
      if (clock.monotonicMs() > end) {
        const { host, port } = address;
        throw new ShoalError(
          'failed-precondition',
          `port ${port} is already in use on this host (${joinHostPort(host, port)}): stop the process that uses it, for example Docker in swarm mode, or choose another port with "shoal cluster create --listen-addr" or "shoald --raft-port"`,
        );
      }
      await sleep(clock, RETRY_MS);
    }
  }
}

/** Reports whether a port is in use. Other errors are left to the manager, which reports them in more detail. */
function isInUse({ host, port }: ListenAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve('code' in error && error.code === 'EADDRINUSE'));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(false)));
  });
}
