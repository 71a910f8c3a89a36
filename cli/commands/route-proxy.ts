import { UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Values } from '../command-line/command.ts';
import { printOutput } from '../output/io/output.ts';

const PATH = '/cluster/ingress';

/** The body of `GET /cluster/ingress`. */
type Settings = Readonly<{
  Constraints: readonly string[];
  HTTPPort: number;
  HTTPSPort: number;
  TrustedProxies: readonly string[];
  ProxyProtocol: boolean;
  DefaultRoute?: string;
  DefaultCertificate?: string;
  /** Absent if the daemon has no access log. */
  AccessLog?: boolean;
  AccessLogDriver?: string;
  AccessLogOptions?: Readonly<Record<string, string>>;
}>;

export const proxyInspect = command({
  name: 'proxy inspect',
  about: 'Show the settings of the HTTP proxies',
  examples: ['shoal route proxy inspect'],
  async run({ engine, flags }) {
    const settings = await engine.get<Settings>(PATH);
    printOutput(flags, { json: settings, text: settingsText(settings) });
  },
});

const UPDATE_FLAGS = {
  constraint: {
    value: 'CONSTRAINT',
    many: true,
    about:
      'Run proxies only on nodes that meet these constraints. An empty value selects all nodes',
  },
  'http-port': { value: 'PORT', about: 'Port for HTTP on the proxy nodes (default: 80)' },
  'https-port': { value: 'PORT', about: 'Port for HTTPS on the proxy nodes (default: 443)' },
  'trusted-proxy': {
    value: 'CIDR',
    many: true,
    about:
      "Trust load balancers in these address ranges to report the original client's address. An empty value trusts no load balancer",
  },
  'proxy-protocol': {
    value: 'yes|no',
    about: 'Expect the PROXY protocol from the trusted load balancers (default: no)',
  },
  'default-route': {
    value: 'HOST',
    about:
      'Serve requests for unknown host names with the routes of this host name. With an empty value, such requests are rejected',
  },
  'default-certificate': {
    value: 'HOST',
    about:
      'Present the certificate of this host name to TLS clients that request an unknown host name or no host name. With an empty value, such clients are rejected',
  },
  'access-log': {
    value: 'yes|no',
    about: 'Record every request for "shoal route logs" (default: no)',
  },
  'access-log-driver': {
    value: 'DRIVER',
    about:
      'Also send the access log to this log driver. A different driver starts without the earlier options. An empty value stops sending the log to a driver',
  },
  'access-log-opt': {
    value: 'KEY=VALUE',
    many: true,
    about:
      'Set an option of the log driver, and keep its other options. KEY= removes an option, and an empty value removes all',
  },
} as const satisfies Flags;

export const proxyUpdate = command({
  name: 'proxy update',
  about:
    'Change the settings of the HTTP proxies. Settings that you omit keep their values. The values of --constraint and --trusted-proxy replace the current list',
  flags: UPDATE_FLAGS,
  examples: [
    'shoal route proxy update --constraint node.labels.edge==true',
    'shoal route proxy update --trusted-proxy 10.0.8.0/24 --proxy-protocol yes',
    'shoal route proxy update --http-port 8080 --https-port 8443',
    'shoal route proxy update --default-route shop.example.com --default-certificate shop.example.com',
    'shoal route proxy update --access-log yes',
    'shoal route proxy update --constraint ""',
  ],
  async run({ engine, flags }) {
    const changed = changedSettings(flags, await engine.get<Settings>(PATH));
    await engine.post(PATH, changed);
    const settings = await engine.get<Settings>(PATH);
    printOutput(flags, { json: settings, text: settingsText(settings) });
  },
});

function changedSettings(flags: Values<typeof UPDATE_FLAGS>, before: Settings): Partial<Settings> {
  const { constraint, 'trusted-proxy': trusted, 'proxy-protocol': protocol } = flags;
  const { 'http-port': http, 'https-port': https } = flags;
  const { 'default-route': route, 'default-certificate': certificate } = flags;
  const { 'access-log': log, 'access-log-driver': driver, 'access-log-opt': options } = flags;
  const keepsOptions =
    (driver ?? before.AccessLogDriver) === before.AccessLogDriver && !options?.includes('');
  const merged = Object.entries({
    ...(keepsOptions && before.AccessLogOptions),
    ...Object.fromEntries(filled(options ?? []).map(logOptionOf)),
  });
  const AccessLogOptions = Object.fromEntries(merged.filter(([, value]) => value !== ''));
  const changed = {
    ...(constraint && { Constraints: filled(constraint) }),
    ...(http !== undefined && { HTTPPort: portOf('http-port', http) }),
    ...(https !== undefined && { HTTPSPort: portOf('https-port', https) }),
    ...(trusted && { TrustedProxies: filled(trusted.flatMap((each) => each.split(','))) }),
    ...(route !== undefined && { DefaultRoute: route }),
    ...(certificate !== undefined && { DefaultCertificate: certificate }),
    ...(protocol !== undefined && { ProxyProtocol: isYes('proxy-protocol', protocol) }),
    ...(log !== undefined && { AccessLog: isYes('access-log', log) }),
    ...(driver !== undefined && { AccessLogDriver: driver, AccessLogOptions }),
    ...(options && { AccessLogOptions }),
  };
  if (Object.keys(changed).length > 0) return changed;
  throw new UsageError('no setting to change: use at least one flag');
}

function isYes(flag: string, text: string): boolean {
  if (text === 'yes' || text === 'no') return text === 'yes';
  throw new UsageError(`invalid value "${text}" for --${flag}: use yes or no`);
}

function logOptionOf(pair: string): [string, string] {
  const at = pair.indexOf('=');
  if (at > 0) return [pair.slice(0, at), pair.slice(at + 1)];
  throw new UsageError(`invalid value "${pair}" for --access-log-opt: expected KEY=VALUE`);
}

function filled(values: readonly string[]): string[] {
  return values.map((each) => each.trim()).filter((each) => each !== '');
}

function portOf(flag: string, text: string): number {
  if (/^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new UsageError(`invalid value "${text}" for --${flag}: use a port from 1 to 65535`);
}

function settingsText(settings: Settings): string {
  const driver = settings.AccessLogDriver
    ? `, with the log driver ${settings.AccessLogDriver}`
    : '';
  return [
    `Proxy nodes:     ${settings.Constraints.join(', ') || 'all'}`,
    `HTTP port:       ${settings.HTTPPort}`,
    `HTTPS port:      ${settings.HTTPSPort}`,
    `Trusted proxies: ${settings.TrustedProxies.join(', ') || 'none'}`,
    `PROXY protocol:  ${settings.ProxyProtocol ? 'yes' : 'no'}`,
    `Default route:   ${settings.DefaultRoute || 'none'}`,
    `Default cert:    ${settings.DefaultCertificate || 'none'}`,
    `Access log:      ${settings.AccessLog ? `yes${driver}` : 'no'}`,
    '',
  ].join('\n');
}
