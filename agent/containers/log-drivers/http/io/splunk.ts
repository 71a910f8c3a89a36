import { type ConnectionOptions, checkServerIdentity } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { readUserText } from '../../../../../shared/io/user-paths.ts';
import { isOn } from '../../../../../shared/model/logging/http-log-options.ts';
import type { Destination } from '../../io/destination.ts';
import type { Origin } from '../../origin.ts';
import { appendPath } from '../addresses.ts';
import { batches, type Options, splunkEncoder } from '../events.ts';
import { type CloudHost, REJECTED } from './cloud-host.ts';
import { type Exchange, exchangeBy, responseError } from './exchange.ts';

/** The error codes of Splunk's HTTP Event Collector for an event that is malformed, missing or blank. */
const BAD_EVENT_CODES: readonly unknown[] = [6, 12, 13];

export function splunk(
  origin: Origin,
  options: Options,
  { proxies, clock, random, log }: CloudHost,
): Destination {
  const url = appendPath(options['splunk-url'] ?? '', 'services/collector/event/1.0');
  const token = options['splunk-token'] ?? '';
  const isCompressed = isOn(options['splunk-gzip']);
  const level = Number(options['splunk-gzip-level'] || -1);
  const newChannel = (): string =>
    [4, 2, 2, 2, 6].map((count) => Buffer.from(random.bytes(count)).toString('hex')).join('-');
  let cached: Exchange | undefined;
  const post = async (events: Buffer): Promise<void> => {
    const exchange = cached ?? exchangeBy(clock, { proxies, tls: await tlsOf(options) });
    cached = undefined; // Keep the HTTP client only if the request succeeds, so that the CA file is read again after a failure.
    const answer = await exchange(url, {
      method: 'POST',
      headers: {
        authorization: `Splunk ${token}`,
        'content-type': 'application/json',
        ...(isCompressed && { 'content-encoding': 'gzip' }),
        ...(isOn(options['splunk-index-acknowledgment']) && {
          'x-splunk-request-channel': newChannel(),
        }),
      },
      body: isCompressed ? gzipSync(events, { level }) : events,
    });
    cached = exchange;
    if (answer.status === 200) return;
    const error = responseError('Splunk', answer, [token]);
    if (answer.status !== 413 && !BAD_EVENT_CODES.includes(answer.fields.code)) throw error;
    log.warn(REJECTED, { error: error.message });
  };
  return {
    encode: splunkEncoder(origin, options),
    transport: {
      async send(packets) {
        for (const batch of batches(packets, ({ length }) => length))
          await post(Buffer.concat(batch));
      },
    },
  };
}

async function tlsOf(options: Options): Promise<ConnectionOptions> {
  const { 'splunk-capath': path, 'splunk-caname': name } = options;
  return {
    rejectUnauthorized: !isOn(options['splunk-insecureskipverify']),
    checkServerIdentity: (host, certificate) => checkServerIdentity(name || host, certificate),
    ...(path && { ca: (await readUserText(path)).text }),
  };
}
