import type { HttpLogDriver } from '../../../../../shared/model/logging/http-log-options.ts';
import type { LogSource } from '../../../runtime/types.ts';
import type { Destination } from '../../io/destination.ts';
import { originOf } from '../../origin.ts';
import { awsAccount } from './aws-account.ts';
import { awslogs } from './awslogs.ts';
import type { CloudHost, HttpLogHost } from './cloud-host.ts';
import { exchangeBy } from './exchange.ts';
import { gcplogs } from './gcplogs.ts';
import { googleAccount } from './google-account.ts';
import { splunk } from './splunk.ts';

export type HttpDestinations = (driver: HttpLogDriver, config: LogSource) => Destination;

/** Timeout for metadata requests. It is short because the service does not exist outside a cloud. */
const METADATA_MS = 5_000;
/**
 * Delay after sending a small batch of log lines, which lets more lines accumulate. Cloud logging services limit the
 * number of requests.
 */
const GATHER_MS = 1_000;

/** Returns a factory for HTTP log destinations. No request is made until a container writes a line. */
export function httpDestinations(given: HttpLogHost): HttpDestinations {
  const shared: CloudHost = {
    ...given,
    remote: exchangeBy(given.clock, { proxies: given.proxies }),
    metadata: exchangeBy(given.clock, {}, METADATA_MS),
  };
  const [aws, google] = [awsAccount(shared), googleAccount(shared)];
  return (driver, config) => {
    const { id, logOptions = {} } = config;
    const origin = originOf(config, shared.hostname);
    const host = { ...shared, log: shared.log.with({ container: id, driver }) };
    const drivers = {
      splunk: () => splunk(origin, logOptions, host),
      awslogs: () => awslogs(origin, logOptions, host, aws),
      gcplogs: () => gcplogs(origin, logOptions, host, google),
    };
    return { ...drivers[driver](), gatherMs: GATHER_MS };
  };
}
