import { deflateSync, gzipSync } from 'node:zlib';
import { ShoalError } from '../../../../shared/errors.ts';
import { isForwarding } from '../../../../shared/model/logging/log-driver.ts';
import { type LogAddress, logAddress } from '../../../../shared/model/logging/log-options.ts';
import type { Random } from '../../../../shared/random.ts';
import type { LogSource } from '../../runtime/types.ts';
import type { Encoder } from '../encoder.ts';
import { chunkOf, fluentdEncoder } from '../fluentd.ts';
import { gelfEncoder } from '../gelf.ts';
import { journaldEncoder } from '../journald.ts';
import type { LineJoiner } from '../line-joiner.ts';
import { type Origin, originOf } from '../origin.ts';
import { syslogEncoder } from '../syslog.ts';
import {
  datagramTransport,
  type Transport,
  tcpTransport,
  tlsTransport,
  udpTransport,
  unixTransport,
} from './transport.ts';

/** The encoder and transport for a container's log. */
export type Destination = Readonly<{
  encode: Encoder;
  transport: Pick<Transport, 'send'> & Partial<Transport>;
  /**
   * Combines lines into multiline events before encoding. The last event is flushed after `holdMs` without a new line.
   */
  joiner?: LineJoiner;
  holdMs?: number;
  /** Delay after sending a small batch of log lines, so that the next batch is larger. */
  gatherMs?: number;
}>;

export type DestinationHost = Readonly<{
  hostname: string;
  /** Socket paths of the local syslog daemon and journal. */
  syslogSocket: string;
  journalSocket: string;
  /** Path of `shoal-datagram`. */
  datagramProgram: string;
  random: Random;
}>;

type Options = Readonly<Record<string, string>>;

/**
 * Returns the destination for a container's log. Can throw for invalid daemon-wide default options, which were not
 * validated earlier.
 */
export function destinationOf(config: LogSource, host: DestinationHost): Destination {
  const { logDriver, logOptions = {} } = config;
  const origin = originOf(config, host.hostname);
  if (!isForwarding(logDriver))
    throw new TypeError(`log driver ${logDriver} does not forward logs`);
  const address = logAddress(logDriver, logOptions);
  switch (logDriver) {
    case 'journald':
      return {
        encode: journaldEncoder(origin),
        transport: datagramTransport(host.datagramProgram, host.journalSocket),
      };
    case 'syslog':
      return syslog(origin, address, logOptions, host);
    case 'gelf':
      return gelf(origin, address, logOptions, host);
    case 'fluentd':
      return fluentd(origin, address, logOptions, host);
    default:
      throw new TypeError(`log driver ${logDriver} uses HTTP and has no socket destination`);
  }
}

const FLUENTD: LogAddress = { scheme: 'tcp', host: '127.0.0.1', port: 24_224, path: '' };

function fluentd(
  origin: Origin,
  address: LogAddress | undefined,
  options: Options,
  { random }: DestinationHost,
): Destination {
  const { scheme, host, port, path } = address ?? FLUENTD;
  const isConfirmed = options['fluentd-request-ack'] === 'true';
  const encode = fluentdEncoder(origin, {
    subSecond: options['fluentd-sub-second-precision'] === 'true',
    newChunk: isConfirmed ? () => Buffer.from(random.bytes(16)).toString('base64') : undefined,
  });
  const answerTo = isConfirmed ? chunkOf : undefined;
  const transport = () => {
    if (scheme === 'unix') return unixTransport(path, answerTo);
    if (scheme === 'tcp') return tcpTransport(host, port, answerTo);
    const files = { ca: '', cert: '', key: '', skipVerify: false };
    return tlsTransport(host, port, files, answerTo);
  };
  return { encode, transport: transport() };
}

function syslog(
  origin: Origin,
  address: LogAddress | undefined,
  options: Options,
  { syslogSocket, datagramProgram }: DestinationHost,
): Destination {
  const local = { scheme: 'unixgram', host: '', port: 0, path: syslogSocket };
  const { scheme, host, port, path } = address ?? local;
  const format = options['syslog-format'] ?? '';
  const isCounted = scheme === 'tcp+tls' && format.startsWith('rfc5424');
  const isPacket = scheme === 'udp' || scheme === 'unixgram';
  const encode = syslogEncoder(origin, {
    facility: options['syslog-facility'] ?? '',
    format,
    framing: isPacket ? 'packet' : isCounted ? 'length' : 'line',
    pid: process.pid,
  });
  const transport = () => {
    if (scheme === 'unixgram') return datagramTransport(datagramProgram, path);
    if (scheme === 'unix') return unixTransport(path);
    if (scheme === 'udp') return udpTransport(host, port);
    if (scheme === 'tcp') return tcpTransport(host, port);
    return tlsTransport(host, port, {
      ca: options['syslog-tls-ca-cert'] ?? '',
      cert: options['syslog-tls-cert'] ?? '',
      key: options['syslog-tls-key'] ?? '',
      skipVerify: (options['syslog-tls-skip-verify'] ?? '') !== '',
    });
  };
  return { encode, transport: transport() };
}

function gelf(
  origin: Origin,
  address: LogAddress | undefined,
  options: Options,
  { random }: DestinationHost,
): Destination {
  if (address === undefined) {
    throw new ShoalError('invalid-argument', 'gelf-address is a required parameter');
  }
  const level = Number(options['gelf-compression-level'] || 1);
  const kind = options['gelf-compression-type'] || 'gzip';
  const compress = (data: Uint8Array): Uint8Array => {
    if (kind === 'none') return data;
    return kind === 'zlib' ? deflateSync(data, { level }) : gzipSync(data, { level });
  };
  const { host, port } = address;
  const isTcp = address.scheme === 'tcp';
  return {
    encode: gelfEncoder(origin, { transport: isTcp ? 'tcp' : 'udp', compress, random }),
    transport: isTcp ? tcpTransport(host, port) : udpTransport(host, port),
  };
}
