import type { Clock } from '../../../../../shared/clock.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { Random } from '../../../../../shared/random.ts';
import type { ProxySettings } from '../../../../image/proxy.ts';
import type { CloudAddresses, Environment } from '../addresses.ts';
import type { Exchange } from './exchange.ts';

export type HttpLogHost = Readonly<{
  hostname: string;
  addresses: CloudAddresses;
  /** The daemon's: credentials are found by these two. */
  env: Environment;
  home: string;
  proxies: ProxySettings;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** The host as a driver sees it. `remote` goes by the proxy; `metadata` never does. */
export type CloudHost = HttpLogHost & Readonly<{ remote: Exchange; metadata: Exchange }>;

export const REJECTED = 'lines of a log are lost: the receiver rejects them';
