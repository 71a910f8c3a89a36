// Tests log forwarding to receivers that the test runs on its own addresses.

import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { LogForwarders } from '../../../../agent/containers/log-drivers/forwarders.ts';
import { destinationOf } from '../../../../agent/containers/log-drivers/io/destination.ts';
import { LogTail } from '../../../../agent/containers/log-drivers/io/log-tail.ts';
import { readPosition } from '../../../../agent/containers/log-drivers/io/position-file.ts';
import {
  datagramTransport,
  tcpTransport,
} from '../../../../agent/containers/log-drivers/io/transport.ts';
import { LineJoiner } from '../../../../agent/containers/log-drivers/line-joiner.ts';
import type { ContainerConfig } from '../../../../agent/containers/runtime/types.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { sanitized } from '../../../support/c-programs.ts';
import { containerConfig } from '../../../support/container-config.ts';

/** A container's directory, with a log file that is written in the log helper's format. */
class Written {
  readonly folder = mkdtempSync(join(tmpdir(), 'shoal-sent-'));
  #count = 0;

  constructor(t: ExecutionContext) {
    mkdirSync(join(this.folder, 'logs'));
    t.teardown(() => rmSync(this.folder, { recursive: true, force: true }));
  }

  lines(count: number): void {
    const text = Array.from({ length: count }, () => {
      this.#count += 1;
      const fraction = String(this.#count).padStart(9, '0');
      return `2026-12-02T01:02:03.${fraction}Z stdout F line ${this.#count}.\n`;
    });
    appendFileSync(join(this.folder, 'logs/log'), text.join(''));
  }

  /** Compresses the log like the log helper. The next file reuses the inode, as is common on ext4. */
  compress(): void {
    const path = join(this.folder, 'logs/log');
    const text = readFileSync(path);
    const packed = gzipSync(text).fill(8, 3, 4); // Set gzip's FNAME flag.
    const name = Buffer.from(`${statSync(path).ino} ${text.subarray(0, 30)}\0`);
    writeFileSync(
      `${path}.1.gz`,
      Buffer.concat([packed.subarray(0, 10), name, packed.subarray(10)]),
    );
    writeFileSync(path, '');
  }

  rotate(): void {
    renameSync(join(this.folder, 'logs/log'), join(this.folder, 'logs/log.1'));
  }
}

/** A TCP server that records everything that it receives. */
class Receiver {
  text = '';
  #server: Server | undefined;
  readonly #sockets = new Set<Socket>();
  port = 0;
  /** Returns the response to received data. */
  answer: (text: string) => string = () => '';

  async listen(t?: ExecutionContext): Promise<void> {
    const server = createServer((socket) => {
      this.#sockets.add(socket);
      socket.on('data', (data) => {
        this.text += data;
        socket.write(this.answer(String(data)));
      });
      socket.on('error', () => undefined);
    });
    this.#server = server;
    await new Promise<void>((done) => server.listen(this.port, '127.0.0.1', done));
    this.port = (server.address() as AddressInfo).port;
    t?.teardown(() => this.close());
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
    await new Promise((done) => this.#server?.close(done));
  }

  /** Returns the numbers of the received lines, in order of arrival. */
  numbers(): number[] {
    return [...this.text.matchAll(/line (\d+)\./g)].map(([, number]) => Number(number));
  }
}

function forwarders(log = silentLog): LogForwarders {
  const host = {
    hostname: 'h1',
    syslogSocket: '/nowhere',
    journalSocket: '/nowhere',
    datagramProgram: '/nowhere',
    random: systemRandom,
  };
  return new LogForwarders({
    destination: (config) => destinationOf(config, host),
    clock: systemClock,
    random: systemRandom,
    log,
  });
}

async function until(condition: () => boolean): Promise<void> {
  for (let turn = 0; turn < 8_000 && !condition(); turn += 1) {
    await new Promise((done) => setTimeout(done, 10));
  }
}

const counted = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);
const sentBy = (address: string, fields: Partial<ContainerConfig> = {}) =>
  containerConfig('', {
    logDriver: 'syslog',
    logOptions: { 'syslog-address': address, 'syslog-format': 'rfc5424' },
    ...fields,
  });

test('each log line is forwarded once across rotations and daemon restarts', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen(t);
  const config = sentBy(`tcp://127.0.0.1:${receiver.port}`);
  let all = forwarders();
  log.lines(10);
  all.follow(config, log.folder);
  await until(() => receiver.numbers().length === 10);
  log.lines(5);
  log.rotate();
  log.lines(5);
  await until(() => receiver.numbers().length === 20);
  await all.close();
  log.lines(3);
  log.rotate();
  log.lines(2_000);
  all = forwarders();
  all.follow(config, log.folder);
  await until(() => receiver.numbers().length >= 2_023);
  t.deepEqual(receiver.numbers(), counted(1, 2_023));
  await all.close();
});

test('lines are kept for an unavailable receiver, even after their container is removed', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen();
  await receiver.close();
  const all = forwarders();
  const config = sentBy(`tcp://127.0.0.1:${receiver.port}`);
  log.lines(3);
  all.follow(config, log.folder);
  log.lines(3);
  await all.release(config.id);
  rmSync(log.folder, { recursive: true });
  await receiver.listen(t);
  await until(() => receiver.numbers().length === 6);
  t.deepEqual(receiver.numbers(), counted(1, 6));
  await all.close();
});

test('forwarding resumes when an unreadable log becomes readable', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen(t);
  const warnings: string[] = [];
  const all = forwarders({ ...silentLog, warn: (text) => void warnings.push(text) });
  log.lines(3);
  // Make reads of the log fail, as on a faulty disk.
  const path = join(log.folder, 'logs/log');
  renameSync(path, `${path}.kept`);
  mkdirSync(path);
  all.follow(sentBy(`tcp://127.0.0.1:${receiver.port}`), log.folder);
  await until(() => warnings.includes('failed to read container log, retrying'));
  rmdirSync(path);
  renameSync(`${path}.kept`, path);
  await until(() => receiver.numbers().length === 3);
  t.deepEqual(receiver.numbers(), counted(1, 3));
  await all.close();
});

test('mode=non-blocking drops the oldest lines instead of falling behind', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen();
  await receiver.close();
  const warnings: string[] = [];
  const all = forwarders({ ...silentLog, warn: (text) => void warnings.push(text) });
  const config = sentBy('', {
    logDriver: 'gelf',
    logOptions: {
      'gelf-address': `tcp://127.0.0.1:${receiver.port}`,
      mode: 'non-blocking',
      'max-buffer-size': '64k',
    },
  });
  log.lines(20_000);
  all.follow(config, log.folder);
  await until(() => warnings.includes('dropped log lines because the buffer is full'));
  await receiver.listen(t);
  await until(() => receiver.numbers().at(-1) === 20_000);
  const numbers = receiver.numbers();
  t.is(numbers.at(-1), 20_000);
  t.true(numbers.length < 5_000, `${numbers.length}`);
  await all.close();
});

test('logs are sent over UDP and Unix datagram sockets', async (t) => {
  const log = new Written(t);
  log.lines(3);
  const udp = createSocket('udp4');
  let packets = 0;
  udp.on('message', () => {
    packets += 1;
  });
  await new Promise<void>((done) => udp.bind(0, '127.0.0.1', done));
  t.teardown(() => udp.close());
  const all = forwarders();
  all.follow(sentBy(`udp://127.0.0.1:${udp.address().port}`), log.folder);
  await until(() => packets === 3);
  t.is(packets, 3);
  await all.close();

  const path = join(log.folder, 'journal');
  // Node does not support Unix datagram sockets, and Perl is installed on every Debian system.
  const script = `socket(S, AF_UNIX, SOCK_DGRAM, 0); bind(S, sockaddr_un($ARGV[0])) or die;
    $| = 1; print "ready\\n"; for (1..2) { recv(S, $m, 65536, 0); print $m }`;
  const journal = spawn('perl', ['-MSocket', '-e', script, path]);
  let entries = '';
  journal.stdout.on('data', (data) => {
    entries += data;
  });
  await until(() => entries.includes('ready'));
  const transport = datagramTransport(await sanitized('shoal-datagram'), path);
  await transport.send([Buffer.from('MESSAGE=one\n'), Buffer.from('MESSAGE=two\n')]);
  await until(() => entries.includes('two'));
  t.is(entries, 'ready\nMESSAGE=one\nMESSAGE=two\n');
  await new Promise((done) => (journal.exitCode === null ? journal.once('close', done) : done(0)));
  await t.throwsAsync(transport.send([Buffer.from('x')]), { message: /Connection refused/ });
  transport.close();
});

test('a long-lived TCP connection does not leak a listener for each packet', async (t) => {
  const receiver = new Receiver();
  await receiver.listen(t);
  const warnings: string[] = [];
  const warned = ({ name }: Error) => warnings.push(name);
  process.on('warning', warned);
  t.teardown(() => process.off('warning', warned));
  const transport = tcpTransport('127.0.0.1', receiver.port);
  for (let count = 0; count < 20; count += 1) await transport.send([Buffer.from('x')]);
  await until(() => receiver.text.length === 20);
  t.deepEqual(warnings, []);
  transport.close();
});

test('forwarding continues when the log position cannot be saved', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen(t);
  // A file cannot replace a directory, so every attempt to save the read position fails.
  mkdirSync(join(log.folder, 'log-sent.json'));
  const all = forwarders();
  log.lines(2);
  all.follow(sentBy(`tcp://127.0.0.1:${receiver.port}`), log.folder);
  await until(() => receiver.numbers().length === 2);
  log.lines(2);
  await until(() => receiver.numbers().length === 4);
  t.deepEqual(receiver.numbers(), counted(1, 4));
  await all.close();
});

test('lines that need a Fluentd acknowledgement are resent until it arrives', async (t) => {
  const log = new Written(t);
  const receiver = new Receiver();
  await receiver.listen(t);
  const options = {
    'fluentd-address': `127.0.0.1:${receiver.port}`,
    'fluentd-request-ack': 'true',
  };
  const all = forwarders();
  log.lines(2);
  all.follow(sentBy('', { logDriver: 'fluentd', logOptions: options }), log.folder);
  await until(() => receiver.numbers().length === 2);
  t.deepEqual(receiver.numbers(), [1, 2]);
  // The receiver disconnects without acknowledging the lines.
  await receiver.close();
  receiver.answer = (text) => [...text.matchAll(/chunk\S(\S{24})/g)].map((each) => each[1]).join();
  await receiver.listen(t);
  await until(() => receiver.numbers().length === 4);
  log.lines(1);
  await until(() => receiver.numbers().length === 5);
  t.deepEqual(receiver.numbers(), [1, 2, 1, 2, 3]);
  await all.close();
});

test('LogTail handles a reused inode after compression and reads on after the directory is removed', async (t) => {
  const log = new Written(t);
  const folder = join(log.folder, 'logs');
  const next = async (tail: LogTail) => (await tail.next())?.lines.map(({ data }) => data).join('');
  log.lines(2);
  log.compress();
  log.lines(1);
  const first = new LogTail(folder);
  t.deepEqual([await next(first), await next(first)], ['line 1.line 2.', 'line 3.']);
  log.lines(1);
  const [resumed, late] = [new LogTail(folder, first.position), new LogTail(folder)];
  t.is(await next(resumed), 'line 4.');
  await late.open();
  rmSync(folder, { recursive: true });
  t.is(await next(late), 'line 1.line 2.');
  await Promise.all([first, resumed, late].map((tail) => tail.close()));
});

for (const end of ['silence', 'removal', 'stop'] as const) {
  test(`a multiline event counts as unsent until it is ended by ${end}`, async (t) => {
    const log = new Written(t);
    const sent: string[] = [];
    const all = new LogForwarders({
      destination: () => ({
        encode: ({ data }) => [data],
        transport: { send: async (packets) => void sent.push(...packets.map(String)) },
        joiner: new LineJoiner(100, (lines) => lines.map(({ data }) => /[13]/.test(String(data)))),
        holdMs: end === 'silence' ? 100 : Number.POSITIVE_INFINITY,
      }),
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
    });
    const config = sentBy('');
    log.lines(4);
    all.follow(config, log.folder);
    await until(() => sent.length > 0);
    if (end !== 'silence') t.is(readPosition(log.folder), undefined);
    if (end === 'removal') await all.release(config.id);
    if (end === 'stop') await all.close();
    await until(() => readPosition(log.folder) !== undefined);
    t.deepEqual(sent, ['line 1.\nline 2.\n', 'line 3.\nline 4.\n']);
    await all.close();
  });
}
