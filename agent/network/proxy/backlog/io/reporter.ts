import { createSocket, type Socket } from 'node:dgram';
import { existsSync, statSync } from 'node:fs';
import type { Clock } from '../../../../../shared/clock.ts';
import { FaultLog } from '../../../../../shared/fault-log.ts';
import type { Log } from '../../../../../shared/log.ts';
import { openSockets } from '../../../kernel/io/namespace-sockets.ts';
import type { LinkAddresses } from '../../../model/internal-addresses.ts';
import { BACKLOG_PORT, NETNS_DIR, taskNamespace } from '../../../model/names.ts';
import { formatMessage, type Message, parseMessage } from '../messages.ts';
import { BacklogReadings } from '../readings.ts';
import { readBacklog } from './read-backlog.ts';

type Deps = Pick<LinkAddresses, 'networkInner' | 'proxy'> & Readonly<{ clock: Clock; log: Log }>;

/** Answers the proxies' queries about this node's tasks. A task without a backlog gets no answer. */
export class BacklogReporter {
  readonly #deps: Deps;
  readonly #readings: BacklogReadings;
  readonly #socketFault: FaultLog;
  readonly #readFault: FaultLog;
  #socket: Socket | undefined;
  /** Identifies the socket's namespace, which a repair can replace under the same path. */
  #inode: number | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#readings = new BacklogReadings(deps.clock);
    const message = 'cannot report the backlogs of tasks to the HTTP proxies';
    this.#socketFault = new FaultLog(deps.log, message);
    this.#readFault = new FaultLog(deps.log, message);
  }

  /** Sets the namespace of the ingress network. With undefined, closes the socket. */
  setNamespace(path: string | undefined): void {
    const inode = path ? statSync(path, { throwIfNoEntry: false })?.ino : undefined;
    if (inode === this.#inode) return;
    this.#socket?.close();
    [this.#socket, this.#inode] = [undefined, undefined];
    if (path === undefined || inode === undefined) return;
    try {
      [this.#socket, this.#inode] = [this.#listen(path), inode];
      this.#socketFault.succeeded();
    } catch (error) {
      this.#socketFault.failed(error);
    }
  }

  #listen(path: string): Socket {
    const { networkInner, proxy } = this.#deps;
    const [fd] = openSockets(path, ['udp-server'], { address: networkInner, port: BACKLOG_PORT });
    const socket = createSocket('udp4').on('error', (error) => this.#socketFault.failed(error));
    socket.on('message', (datagram, { address, port }) => {
      const query = address === proxy ? parseMessage(datagram.toString('latin1')) : undefined;
      if (query === undefined || port === 0) return;
      const value = this.#readings.get(formatMessage(query), () => this.#read(query));
      // A report that cannot be sent is like one that the network loses.
      if (value > 0)
        socket.send(formatMessage({ ...query, value }), port, address, () => undefined);
    });
    return socket.bind({ fd }).unref();
  }

  #read({ taskId, value: port }: Message): number {
    const path = `${NETNS_DIR}/${taskNamespace(taskId)}`;
    try {
      const backlog = readBacklog(path, port);
      this.#readFault.succeeded();
      return backlog;
    } catch (error) {
      if (existsSync(path)) this.#readFault.failed(error);
      return 0;
    }
  }
}
