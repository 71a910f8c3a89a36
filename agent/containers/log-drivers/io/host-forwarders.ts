import { homedir } from 'node:os';
import { systemClock as clock, systemRandom as random } from '../../../../shared/io/system.ts';
import type { Log } from '../../../../shared/log.ts';
import { isHttpLogDriver } from '../../../../shared/model/logging/http-log-options.ts';
import { isLogPlugin } from '../../../../shared/model/logging/log-driver.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import type { LogSource } from '../../runtime/types.ts';
import { LogForwarders } from '../forwarders.ts';
import { cloudAddresses } from '../http/addresses.ts';
import type { HttpDestinations } from '../http/io/http-destinations.ts';
import { type Destination, destinationOf } from './destination.ts';

type Options = Readonly<{
  hostname: string;
  datagramProgram: string;
  proxies: ProxySettings;
  pluginDestination: (config: LogSource) => Promise<Destination>;
  log: Log;
}>;

/** Creates the log forwarders of this host. The HTTP drivers are loaded when a container first uses one. */
export function hostForwarders({
  hostname,
  datagramProgram,
  proxies,
  pluginDestination,
  log,
}: Options): LogForwarders {
  const host = {
    hostname,
    syslogSocket: '/dev/log',
    journalSocket: '/run/systemd/journal/socket',
    datagramProgram,
    random,
  };
  let http: Promise<HttpDestinations> | undefined;
  return new LogForwarders({
    destination: async (config) => {
      const { logDriver } = config;
      if (isLogPlugin(logDriver)) return pluginDestination(config);
      if (!isHttpLogDriver(logDriver)) return destinationOf(config, host);
      http ??= import('../http/io/http-destinations.ts').then(({ httpDestinations }) =>
        httpDestinations({
          ...host,
          addresses: cloudAddresses(process.env),
          env: process.env,
          home: homedir(),
          proxies,
          clock,
          log,
        }),
      );
      return (await http)(logDriver, config);
    },
    clock,
    random,
    log,
  });
}
