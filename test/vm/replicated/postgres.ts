/** A minimal PostgreSQL client: trust authentication and simple queries. */
import { connect, type Socket } from 'node:net';

const PROTOCOL_VERSION = 3 << 16;
/** Length of a message's type and length fields. */
const HEADER_BYTES = 5;

function withLength(body: Buffer): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length + 4);
  return Buffer.concat([length, body]);
}

export class PostgresConnection {
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  #received: Buffer = Buffer.alloc(0);

  /** Connects and logs in. Any call fails after `timeoutMs` without a response. */
  static async open(host: string, port: number, timeoutMs: number): Promise<PostgresConnection> {
    const connection = new PostgresConnection(connect({ host, port, noDelay: true }), timeoutMs);
    const startup = Buffer.from('\0\0\0\0user\0postgres\0\0');
    startup.writeUInt32BE(PROTOCOL_VERSION);
    await connection.#exchange(withLength(startup));
    return connection;
  }

  private constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket;
    this.#chunks = socket[Symbol.asyncIterator]();
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error('PostgreSQL did not respond')));
  }

  /** Returns the first column of each row, after the transaction has committed. */
  query(sql: string): Promise<string[]> {
    return this.#exchange(Buffer.concat([Buffer.from('Q'), withLength(Buffer.from(`${sql}\0`))]));
  }

  close(): void {
    this.#socket.destroy();
  }

  async #exchange(request: Buffer): Promise<string[]> {
    this.#socket.write(request);
    const rows: string[] = [];
    for (;;) {
      const header = await this.#read(HEADER_BYTES);
      const body = await this.#read(header.readUInt32BE(1) - 4);
      const type = header.toString('latin1', 0, 1);
      if (type === 'Z') return rows;
      if (type === 'D') rows.push(body.toString('utf8', 6, 6 + body.readInt32BE(2)));
      if (type === 'E') {
        this.close();
        throw new Error(body.toString().replaceAll('\0', ' '));
      }
    }
  }

  async #read(length: number): Promise<Buffer> {
    while (this.#received.length < length) {
      const { done, value } = await this.#chunks.next();
      if (done) throw new Error('PostgreSQL closed the connection');
      this.#received = Buffer.concat([this.#received, value]);
    }
    const bytes = this.#received.subarray(0, length);
    this.#received = this.#received.subarray(length);
    return bytes;
  }
}
