import { createSocket, type Socket } from 'node:dgram';
import type { Clock, Timer } from '../../../../../shared/clock.ts';
import { openSockets } from '../../../kernel/io/namespace-sockets.ts';
import { BACKLOG_PORT } from '../../../model/names.ts';
import type { Backlogs, RoutedTask } from '../../types.ts';
import { formatMessage, parseMessage } from '../messages.ts';

/** A new source port avoids conntrack entries from before an address moved to another node. */
const SOCKET_MS = 10_000;

/** Asks the nodes of tasks for their backlogs. It has a socket in the proxy's namespace only while it is used. */
export class BacklogClient implements Backlogs {
  readonly #netnsPath: string;
  readonly #clock: Clock;
  #socket: Socket | undefined;
  #openedAtMs = 0;
  #idle: Timer | undefined;
  /** The addresses of the tasks in the last call of `ask`, by task ID. */
  #asked = new Map<string, string>();
  #reports = new Map<string, number>();

  constructor(netnsPath: string, clock: Clock) {
    this.#netnsPath = netnsPath;
    this.#clock = clock;
  }

  ask(tasks: readonly RoutedTask[]): void {
    this.#asked = new Map(tasks.map(({ taskId, address }) => [taskId, address]));
    if (tasks.length === 0) return;
    if (this.#clock.monotonicMs() - this.#openedAtMs > SOCKET_MS) this.close();
    this.#socket ??= this.#open();
    this.#idle?.cancel();
    this.#idle = this.#clock.after(SOCKET_MS, () => this.close());
    // A query that cannot be sent is like one that the network loses.
    for (const { taskId, address, port } of tasks)
      this.#socket.send(
        formatMessage({ taskId, value: port }),
        BACKLOG_PORT,
        address,
        () => undefined,
      );
  }

  take(): ReadonlyMap<string, number> {
    const reports = this.#reports;
    this.#reports = new Map();
    return reports;
  }

  close(): void {
    this.#idle?.cancel();
    this.#socket?.close();
    this.#socket = undefined;
  }

  #open(): Socket {
    const [fd] = openSockets(this.#netnsPath, ['udp-client']);
    this.#openedAtMs = this.#clock.monotonicMs();
    const socket = createSocket('udp4').on('error', () => this.close());
    socket.on('message', (datagram, { address }) => {
      const report = parseMessage(datagram.toString('latin1'));
      if (report && this.#asked.get(report.taskId) === address)
        this.#reports.set(report.taskId, report.value);
    });
    return socket.bind({ fd }).unref();
  }
}
