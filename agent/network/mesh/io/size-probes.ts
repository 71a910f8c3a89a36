import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import type { Clock } from '../../../../shared/clock.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ProbeResult } from '../mtu.ts';

/** A datagram starts with its type and a 32-bit id. A request is padded, and the answer repeats only its id. */
const REQUEST = 1;
const ANSWER = 2;
const HEADER_BYTES = 5;
const IP_AND_UDP_BYTES = 28;
const TIMEOUT_MS = 1_000;
/** Time by which the small packet can overtake the large one, for example if a router fragments the large one. */
const REORDER_MS = 50;

type Options = Readonly<{ address: string; port: number; clock: Clock; log: Log }>;

/** The UDP socket that sends the MTU probes of this node and answers those of its peers. */
export class SizeProbeSocket {
  readonly address: string;
  readonly #options: Options;
  readonly #socket: Socket = createSocket('udp4');
  readonly #waiting = new Map<number, () => void>();
  /** The first id is not constant, so that a late answer to a previous process matches no probe. */
  #nextId: number;
  #state: 'binding' | 'bound' | 'closed' = 'binding';

  constructor(options: Options) {
    const { address, port, clock, log } = options;
    this.address = address;
    this.#options = options;
    this.#nextId = clock.now() >>> 0;
    this.#socket.on('message', (message, sender) => this.#receive(message, sender));
    this.#socket.on('error', ({ message }) => {
      log.warn('cannot measure the MTU of the paths of the mesh', { error: message });
      this.close();
    });
    this.#socket.bind(port, address, () => {
      if (this.#state === 'binding') this.#state = 'bound';
    });
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  /** Sends an IP packet of the given size and then a small one, whose answer shows that the peer is responding. */
  probe(to: string, sizeBytes: number): Promise<ProbeResult> {
    const { clock, port } = this.#options;
    const [large, small] = [this.#newId(), this.#newId()];
    return new Promise((resolve) => {
      const finish = (result: ProbeResult) => {
        timer.cancel();
        for (const id of [large, small]) this.#waiting.delete(id);
        resolve(result);
      };
      // After a stall of this process, let the event loop read an answer that has arrived in the meantime.
      const finishAfter = (delayMs: number, result: ProbeResult) =>
        clock.after(delayMs, () => setImmediate(finish, result));
      let timer = finishAfter(TIMEOUT_MS, 'silent');
      this.#waiting.set(large, () => finish('answered'));
      this.#waiting.set(small, () => {
        timer.cancel();
        timer = finishAfter(REORDER_MS, 'lost');
      });
      this.#send(REQUEST, large, sizeBytes - IP_AND_UDP_BYTES, { address: to, port });
      this.#send(REQUEST, small, HEADER_BYTES, { address: to, port });
    });
  }

  close(): void {
    if (this.isClosed) return;
    this.#state = 'closed';
    this.#socket.close();
  }

  #newId(): number {
    this.#nextId = (this.#nextId + 1) >>> 0;
    return this.#nextId;
  }

  #receive(message: Buffer, sender: RemoteInfo): void {
    if (message.length < HEADER_BYTES || sender.port !== this.#options.port) return;
    const id = message.readUInt32BE(1);
    if (message[0] === REQUEST) this.#send(ANSWER, id, HEADER_BYTES, sender);
    else if (message[0] === ANSWER) this.#waiting.get(id)?.();
  }

  #send(type: number, id: number, bytes: number, to: Pick<RemoteInfo, 'address' | 'port'>): void {
    if (this.#state !== 'bound') return;
    const message = Buffer.alloc(bytes);
    message.writeUInt32BE(id, message.writeUInt8(type));
    // A datagram that cannot be sent counts as lost. The callback keeps its error from closing the socket.
    this.#socket.send(message, to.port, to.address, () => undefined);
  }
}
