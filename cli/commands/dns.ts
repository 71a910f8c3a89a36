import type { DnsJson, DnsSettingsJson } from '../../shared/docker/api/dns.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { DNS_PROVIDERS } from '../../shared/model/http/dns-settings.ts';
import { printable } from '../../shared/text/text.ts';
import { requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { ifUnsupported } from '../engine/io/problems.ts';
import { follow } from '../follow/io/follow.ts';
import { repeat } from '../follow/io/repeat.ts';
import { exitWith, printLine, printOutput } from '../output/io/output.ts';
import { table } from '../terminal/table.ts';

const PATH = '/cluster/dns';
const APPLY_MS = 180_000;

type Format = Parameters<typeof printOutput>[0];

const enable = command({
  name: 'enable',
  about:
    "Let the leader keep the A and AAAA records of the routes' host names, or change the settings. Omitted flags keep their values",
  flags: {
    provider: { value: 'NAME', about: DNS_PROVIDERS.join(', ') },
    zone: { value: 'ZONE', many: true, about: 'Zone in which records are changed' },
    secret: {
      value: 'SECRET',
      about: 'Secret with the API token, or with the TSIG key for rfc2136',
    },
    server: { value: 'HOST[:PORT]', about: 'Primary name server, for rfc2136' },
    ttl: { value: 'DURATION', about: 'TTL of the records (default: 60s)' },
    delegate: {
      value: 'HOST',
      many: true,
      about: 'Let users with a scope route this host name, or the names that this wildcard matches',
    },
    undelegate: { value: 'HOST', many: true, about: 'Undo --delegate' },
    adopt: { about: "Replace the records that the routes' host names have now" },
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
    const kept = Provider === before.Provider ? before : { Secret: '', Server: '', TTL: 0 };
    const unknown = flags.undelegate?.find((host) => !before.Delegated.includes(host));
    if (unknown !== undefined) throw new Error(`${unknown} is not delegated: see "shoal dns ls"`);
    const settings: DnsSettingsJson = {
      Provider,
      Zones: flags.zone ?? before.Zones,
      Secret: flags.secret ?? kept.Secret,
      Server: flags.server ?? kept.Server,
      TTL: flags.ttl === undefined ? kept.TTL : ttlOf(flags.ttl),
      Delegated: [...before.Delegated, ...(flags.delegate ?? [])].filter(
        (host) => !flags.undelegate?.includes(host),
      ),
    };
    await repeat(() => engine.post(PATH, settings));
    if (flags.adopt) {
      const inZones = (await read(engine)).Names.filter(
        ({ State }) => State !== 'outside the zones',
      );
      await repeat(() => engine.post(`${PATH}/adopt`, { Hosts: inZones.map(({ Host }) => Host) }));
    }
    await showResult(engine, flags);
  },
});

const adopt = command({
  name: 'adopt',
  about: 'Replace the existing A and AAAA records of host names, and keep them from then on',
  takes: 'HOST...',
  waits: true,
  examples: ['shoal dns adopt example.com www.example.com'],
  async run({ engine, flags, rest }) {
    const Hosts = requireArguments(rest, 'a host name');
    await read(engine);
    await repeat(() => engine.post(`${PATH}/adopt`, { Hosts }));
    await showResult(engine, flags);
  },
});

const resume = command({
  name: 'resume',
  about: 'Point the records at this cluster after a restore has suspended them',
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
  about: 'Stop changing records. They stay as they are',
  examples: ['shoal dns disable'],
  async run({ engine }) {
    await read(engine);
    await repeat(() => engine.remove(PATH));
    printLine(
      'Shoal no longer changes DNS records. They stay as they are. To keep them again, enable it with --adopt.',
    );
  },
});

const ls = command({
  name: 'ls',
  about:
    'Show the settings, the published addresses and the host names. Exits with 1 if records are not kept',
  examples: ['shoal dns ls'],
  async run({ engine, flags }) {
    const state = await read(engine);
    printOutput(flags, { json: state, text: stateText(state) });
    if (isFailing(state)) exitWith(1);
  },
});

export const dns: Group = {
  name: 'dns',
  about: "Keep the DNS records of the routes' host names",
  commands: [enable, ls, adopt, resume, disable],
};

async function read(engine: Engine): Promise<DnsJson> {
  const state = await engine.get<DnsJson>(PATH).catch(ifUnsupported);
  if (state === undefined) throw new Error('DNS records require Shoal 0.5.0: upgrade the cluster');
  return state;
}

function ttlOf(text: string): number {
  const seconds = /^\d+$/.test(text) ? Number(text) : (parseDuration(text) ?? 0) / 1000;
  if (Number.isInteger(seconds) && seconds > 0) return seconds;
  throw new UsageError(`invalid --ttl "${text}": expected whole seconds, for example 60s`);
}

function isFailing({ Suspended, Error: error, Names }: DnsJson): boolean {
  return Suspended || error !== '' || Names.some(({ Problem }) => Problem !== '');
}

/** Waits until the leader has tried the settings. */
async function showResult(engine: Engine, flags: Format): Promise<void> {
  const endMs = performance.now() + APPLY_MS;
  const state = await follow({ subject: 'the DNS provider', check: 'shoal dns ls' }, async () => {
    const now = await engine.get<DnsJson>(PATH);
    if (now.Applied || now.Suspended || now.Provider === '') return now;
    if (performance.now() < endMs) return undefined;
    throw new Error(
      'the settings are stored, but the leader has not applied them yet: see "shoal dns ls"',
    );
  });
  printOutput(flags, { json: state, text: stateText(state) });
  if (isFailing(state)) throw new Error('the settings are stored, but not all records are kept');
}

function stateText(state: DnsJson): string {
  const { Provider, Zones, Server, TTL, Addresses, Withdrawn, PrivateNodes, Delegated, Names } =
    state;
  if (Provider === '') return 'Shoal changes no DNS records. To start, run "shoal dns enable".\n';
  const listed = (title: string, names: readonly string[]) =>
    names.length > 0 ? [`${title}: ${names.join(', ')}`] : [];
  const lines = [
    `Provider: ${Provider}${Server && ` at ${Server}`}, with a TTL of ${TTL} s`,
    ...listed('Zones', Zones),
    ...listed('Delegated to users with a scope', Delegated),
    ...listed('Addresses', Addresses),
    ...listed('Withdrawn, but possibly still in records or caches', Withdrawn),
    ...listed('Nodes without a public address', PrivateNodes),
    ...(state.Error === '' ? [] : [`Error: ${state.Error}`]),
    ...(state.Suspended
      ? ['Suspended by a restore. Once the original cluster is off, run "shoal dns resume".']
      : []),
  ];
  const rows = Names.map(({ Host, State, Problem }) => [Host, State, Problem]);
  const names = rows.length > 0 ? `\n${table(['HOST', 'RECORDS', 'PROBLEM'], rows)}` : '';
  return `${lines.map(printable).join('\n')}\n${names}`;
}
