import type { DnsJson, DnsSettingsJson } from '../../shared/docker/api/dns.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { DNS_PROVIDERS } from '../../shared/model/http/dns-settings.ts';
import { normalizeHost } from '../../shared/model/http/host-name.ts';
import { printable } from '../../shared/text/text.ts';
import { requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { follow } from '../follow/io/follow.ts';
import { repeat } from '../follow/io/repeat.ts';
import { exitWith, inform, printLine, printOutput, warn } from '../output/io/output.ts';
import { table } from '../terminal/table.ts';

const PATH = '/cluster/dns';
const APPLY_MS = 180_000;
const PROXY_HINT =
  'Proxied names need the encryption mode "Full (strict)" at Cloudflare, and its address ranges as trusted proxies: see "shoal route proxy update --help".';

type Format = Parameters<typeof printOutput>[0];

const enable = command({
  name: 'enable',
  about:
    'Let the cluster create and update the A and AAAA records for the host names of HTTP routes. Run the command again to change a setting. Settings whose flags you omit keep their values',
  flags: {
    provider: { value: 'NAME', about: `DNS provider: ${DNS_PROVIDERS.join(', ')}` },
    zone: {
      value: 'ZONE',
      many: true,
      about: 'Add a DNS zone whose records Shoal is allowed to change',
    },
    'remove-zone': {
      value: 'ZONE',
      many: true,
      about: 'Stop managing the records of a zone. Its existing records are not deleted',
    },
    secret: {
      value: 'SECRET',
      about: 'Secret with the API token, or with the TSIG key for rfc2136',
    },
    server: { value: 'HOST[:PORT]', about: 'Primary name server, for rfc2136' },
    ttl: { value: 'DURATION', about: 'TTL of the records (default: 60s)' },
    delegate: {
      value: 'HOST',
      many: true,
      about:
        'Allow users whose access is restricted to certain objects (a scope) to add routes for this host name. A wildcard, such as *.preview.example.com, allows all matching names',
    },
    undelegate: { value: 'HOST', many: true, about: 'Undo --delegate' },
    adopt: {
      about:
        "Take over the routes' host names that already have A or AAAA records, and replace those records",
    },
  },
  waits: true,
  examples: [
    'shoal dns enable --provider cloudflare --zone example.com --secret dns-token --adopt',
    'shoal dns enable --provider rfc2136 --server ns1.example.com --zone example.com --secret dns-key',
  ],
  async run({ engine, flags }) {
    const before = await read(engine);
    const Provider = flags.provider ?? before.Provider;
    if (Provider === '' || (flags.zone ?? before.Zones).length === 0)
      throw new UsageError('this command requires --provider and --zone');
    // The credentials of one provider must not reach another one.
    const kept = Provider === before.Provider ? before : { Secret: '', Server: '' };
    const unknown = flags.undelegate?.find((host) => !before.Delegated.includes(host));
    if (unknown !== undefined) throw new Error(`${unknown} is not delegated: see "shoal dns ls"`);
    const Zones = zonesOf(before, flags);
    const settings: DnsSettingsJson = {
      Provider,
      Zones,
      Secret: flags.secret ?? kept.Secret,
      Server: flags.server ?? kept.Server,
      TTL: flags.ttl === undefined ? before.TTL : ttlOf(flags.ttl),
      Delegated: [...before.Delegated, ...(flags.delegate ?? [])].filter(
        (host) => !flags.undelegate?.includes(host),
      ),
    };
    await repeat(() => engine.post(PATH, settings));
    for (const zone of before.Zones.filter((one) => !Zones.includes(one)))
      inform(`Shoal no longer keeps the records of ${zone}. They stay as they are.`);
    const names = flags.adopt ? (await read(engine)).Names : [];
    const Hosts = names
      .filter(({ State }) => State !== 'outside the zones')
      .map(({ Host }) => Host);
    if (flags.adopt) await repeat(() => engine.post(`${PATH}/adopt`, { Hosts }));
    await showResult(engine, flags, Hosts);
  },
});

const adopt = command({
  name: 'adopt',
  about:
    'Replace the existing A and AAAA records of host names, and let Shoal manage these records from now on',
  takes: 'HOST...',
  waits: true,
  examples: ['shoal dns adopt example.com www.example.com'],
  async run({ engine, flags, rest }) {
    const Hosts = requireArguments(rest, 'a host name');
    await read(engine);
    await repeat(() => engine.post(`${PATH}/adopt`, { Hosts }));
    await showResult(engine, flags, Hosts.map(normalized));
  },
});

const resume = command({
  name: 'resume',
  about:
    'Resume the updates of DNS records, which are suspended after a restore from a backup. The records then point to this cluster',
  waits: true,
  examples: ['shoal dns resume'],
  async run({ engine, flags }) {
    await read(engine);
    await repeat(() => engine.post(`${PATH}/resume`, {}));
    await showResult(engine, flags);
  },
});

const disable = command({
  name: 'disable',
  about: 'Stop managing DNS records. Existing records are not deleted',
  examples: ['shoal dns disable'],
  async run({ engine }) {
    await read(engine);
    await repeat(() => engine.remove(PATH));
    printLine('Shoal no longer changes DNS records. They stay as they are.');
  },
});

const ls = command({
  name: 'ls',
  about:
    'Show the DNS settings, the addresses that Shoal publishes, and the state of each host name. Exits with 1 if the updates of the records are failing or suspended',
  examples: ['shoal dns ls'],
  async run({ engine, flags }) {
    const state = await read(engine);
    printOutput(flags, { json: state, text: stateText(state) });
    if (isFailing(state)) exitWith(1);
  },
});

export const dns: Group = {
  name: 'dns',
  about: 'Manage the DNS records for the host names of HTTP routes',
  commands: [enable, ls, adopt, resume, disable],
};

function read(engine: Engine): Promise<DnsJson> {
  return engine.get(PATH);
}

/** The zones of another provider are dropped, unless no zone is named. */
function zonesOf(
  before: DnsJson,
  flags: Readonly<{
    provider?: string | undefined;
    zone?: readonly string[] | undefined;
    'remove-zone'?: readonly string[] | undefined;
  }>,
): string[] {
  const removed = flags['remove-zone']?.map(normalized) ?? [];
  const unknown = removed.find((zone) => !before.Zones.includes(zone));
  if (unknown !== undefined)
    throw new Error(`${unknown} is not one of the zones: see "shoal dns ls"`);
  const isReplaced =
    flags.zone !== undefined && (flags.provider ?? before.Provider) !== before.Provider;
  const all = [...(isReplaced ? [] : before.Zones), ...(flags.zone ?? []).map(normalized)];
  const zones = [...new Set(all)].filter((zone) => !removed.includes(zone));
  if (zones.length === 0) throw new Error('no zone would be left: run "shoal dns disable" instead');
  return zones;
}

function normalized(name: string): string {
  return normalizeHost(name) ?? name;
}

function ttlOf(text: string): number {
  const seconds = /^\d+$/.test(text) ? Number(text) : (parseDuration(text) ?? 0) / 1000;
  if (Number.isInteger(seconds) && seconds > 0) return seconds;
  throw new UsageError(`invalid --ttl "${text}": expected whole seconds, for example 60s`);
}

function isFailing({ Suspended, Error: error, Names }: DnsJson): boolean {
  return Suspended || error !== '' || Names.some(({ Problem }) => Problem !== '');
}

/** Waits until the leader has tried the settings, and has queried the zones' DNS servers. */
async function showResult(
  engine: Engine,
  flags: Format,
  adopted: readonly string[] = [],
): Promise<void> {
  const endMs = performance.now() + APPLY_MS;
  const state = await follow({ subject: 'the DNS provider', check: 'shoal dns ls' }, async () => {
    const now = await engine.get<DnsJson>(PATH);
    if (now.Suspended || now.Provider === '') return now;
    const isWaiting = now.Names.some((one) => one.Verification === 'waiting' && one.Problem === '');
    if (now.Applied && !isWaiting) return now;
    if (performance.now() < endMs) return undefined;
    if (now.Applied) return now;
    throw new Error(
      'the settings are stored, but the leader has not applied them yet: see "shoal dns ls"',
    );
  });
  printOutput(flags, { json: state, text: stateText(state) });
  for (const { Host, Replaced } of state.Names)
    if (Replaced && adopted.includes(Host))
      warn(
        printable(`The adoption of ${Host} has deleted its records for ${Replaced.join(', ')}.`),
      );
  if (isFailing(state)) throw new Error('the settings are stored, but not all records are kept');
}

function stateText(state: DnsJson): string {
  const { Provider, Zones, Server, TTL, Addresses, Withdrawn, PrivateNodes, Delegated, Names } =
    state;
  if (Provider === '') return 'Shoal changes no DNS records. To start, run "shoal dns enable".\n';
  const listed = (title: string, names: readonly string[]) =>
    names.length > 0 ? [`${title}: ${names.join(', ')}`] : [];
  const unverified = Names.find(({ Verification }) => Verification === 'unverified');
  const lines = [
    `Provider: ${Provider}${Server && ` at ${Server}`}, with a TTL of ${TTL} s`,
    ...listed('Zones', Zones),
    ...listed('Delegated to users with a scope', Delegated),
    ...listed('Addresses', Addresses),
    ...listed('Withdrawn, but possibly still in records or caches', Withdrawn),
    ...listed('Nodes without a public address', PrivateNodes),
    ...(unverified ? [`Unverified: ${unverified.VerificationDetail}`] : []),
    ...(Names.some(({ Verification }) => Verification === 'proxied') ? [PROXY_HINT] : []),
    ...(state.Error === '' ? [] : [`Error: ${state.Error}`]),
    ...(state.Suspended
      ? ['Suspended by a restore. Once the original cluster is off, run "shoal dns resume".']
      : []),
  ];
  const rows = Names.map(({ Host, State, Problem, Verification }) => [
    Host,
    State,
    Verification ?? '',
    Problem,
  ]);
  const names =
    rows.length > 0 ? `\n${table(['HOST', 'RECORDS', 'DNS SERVERS', 'PROBLEM'], rows)}` : '';
  return `${lines.map(printable).join('\n')}\n${names}`;
}
