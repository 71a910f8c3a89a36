import type { Clock } from '../../../../../shared/clock.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { ProxySettings } from '../../../../../shared/model/network/http-proxy.ts';
import type { Random } from '../../../../../shared/random.ts';
import type { CloudAddresses, Environment } from '../addresses.ts';
import type { Exchange } from './exchange.ts';

export type HttpLogHost = Readonly<{
  hostname: string;
  addresses: CloudAddresses;
  /** The daemon's environment. It is used together with `home` to find credentials. */
  env: Environment;
  home: string;
  proxies: ProxySettings;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/**
 * The dependencies of an HTTP log driver. Requests through `remote` use the configured proxy. Requests to the cloud's
 * metadata service through `metadata` never use a proxy.
 */
export type CloudHost = HttpLogHost & Readonly<{ remote: Exchange; metadata: Exchange }>;

export const REJECTED = 'dropped log lines that the logging service rejected';
