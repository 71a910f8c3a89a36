// The commands that set up servers over SSH. Their implementation is imported lazily, so that other commands do not load it.

import { checkAcmeSettings, directoryUrl } from '../../shared/model/http/acme.ts';
import { parseIp } from '../../shared/model/network/cidr.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Values } from '../command-line/command.ts';
import { ALLOW_DOWNTIME } from '../command-line/downtime-flag.ts';
import { parseSshTarget } from '../engine/io/ssh.ts';
import { SKIPPABLE } from '../provision/checks.ts';
import type { AcmeRequest } from '../provision/io/init.ts';
import type { SetupOptions } from '../provision/io/install.ts';
import { ADDRESS_RANGE_FLAG, addressRangesOf } from './address-ranges.ts';
import { SOURCE, sourceOf } from './stored-backups.ts';

const DISK_FLAG = {
  'replication-disk': {
    value: 'DEVICE',
    about:
      'Empty disk or partition on which to store the data of replicated volumes (default: store the data in files)',
  },
} as const satisfies Flags;

const SETUP_FLAGS = {
  package: {
    value: 'FILE|URL',
    many: true,
    about:
      "Debian package to install, one for each architecture (default: download the package of this client's version, or build the package on a server)",
  },
  checksums: {
    value: 'FILE|URL',
    about:
      "SHA-256 checksums of the packages (default: the checksums of this client's release, or the file SHA256SUMS next to each package)",
  },
  'advertise-addr': {
    value: 'ADDRESS',
    about: 'IP address at which other nodes reach the server (default: detected automatically)',
  },
  'skip-check': {
    value: 'NAME',
    many: true,
    about: `Continue even if this check of the server finds a problem. The checks are: ${SKIPPABLE.join(', ')}`,
  },
  ...DISK_FLAG,
} as const satisfies Flags;

const ACME_FLAGS = {
  'acme-email': {
    value: 'ADDRESS',
    about:
      'Obtain HTTPS certificates automatically through ACME, and give the certificate authority this contact email address',
  },
  'accept-terms': { about: "Accept the certificate authority's terms of service" },
  'acme-directory': {
    value: 'URL',
    about: 'ACME directory: letsencrypt (default), letsencrypt-staging or a URL',
  },
  'acme-ca-root': {
    value: 'FILE',
    about: "Root certificate of a private ACME directory (default: the system's roots)",
  },
} as const satisfies Flags;

export const clusterInit = command({
  name: 'init',
  about:
    'Install Shoal on a server over SSH, create a cluster, and make that cluster the current context',
  takes: '[USER@]HOST[:PORT]',
  flags: {
    ...ACME_FLAGS,
    name: { value: 'NAME', about: 'Name of the context (default: shoal-HOST)' },
    'no-mesh': { about: 'Do not connect the nodes with WireGuard' },
    ...ADDRESS_RANGE_FLAG,
    ...SETUP_FLAGS,
  },
  examples: [
    'shoal cluster init root@203.0.113.1 --acme-email ops@example.com --accept-terms',
    'shoal cluster init ubuntu@203.0.113.1 --name production --package shoal_0.7.0_amd64.deb',
  ],
  async run({ flags, rest }) {
    const target = parseSshTarget(oneArgument(rest, 'a server'));
    const options = {
      ...(await setupOptions(flags)),
      acme: await acmeRequest(flags),
      ranges: addressRangesOf(flags['address-range']),
    };
    const { initCluster } = await import('../provision/io/init.ts');
    await initCluster(target, { ...options, name: flags.name, hasMesh: !flags['no-mesh'] });
  },
});

export const nodeAdd = command({
  name: 'add',
  about: 'Install Shoal on servers over SSH, and join them to the cluster',
  takes: '[USER@]HOST[:PORT]...',
  flags: {
    manager: { about: 'Add the servers as managers instead of workers' },
    replace: {
      about:
        'If a server was a node of the cluster before it was reinstalled, replace that old node without prompting',
    },
    ...SETUP_FLAGS,
  },
  waits: true,
  examples: [
    'shoal node add --manager root@203.0.113.2 root@203.0.113.3',
    'shoal node add --manager --replace root@203.0.113.2',
    'shoal node add ubuntu@203.0.113.4 --advertise-addr 10.0.0.4',
  ],
  async run({ engine, flags, rest }) {
    const targets = requireArguments(rest, 'a server').map(parseSshTarget);
    const options = {
      ...(await setupOptions(flags, targets.length)),
      isManager: flags.manager === true,
    };
    const { addNodes } = await import('../provision/io/add.ts');
    const replace = flags.replace === true;
    await addNodes(engine, targets, { ...options, replace, context: engine.context });
  },
});

export const clusterPrepare = command({
  name: 'prepare',
  about: 'Set up nodes over SSH so that they can store replicated volumes (default: all nodes)',
  takes: '[NODE...]',
  flags: DISK_FLAG,
  waits: true,
  examples: ['shoal cluster prepare', 'shoal cluster prepare h1 h2 --replication-disk /dev/sdb'],
  async run({ engine, flags, rest }) {
    const disk = diskOf(flags);
    const { prepareNodes } = await import('../provision/io/prepare.ts');
    await prepareNodes(engine, rest, { disk, context: engine.context });
  },
});

export const clusterReaddress = command({
  name: 'readdress',
  about:
    "Reconnect the cluster's servers after their IP addresses have changed, and update your contexts. Pass the new SSH address of each server as an argument",
  takes: '[USER@]HOST[:PORT]...',
  flags: { 'advertise-addr': SETUP_FLAGS['advertise-addr'] },
  waits: true,
  examples: ['shoal cluster readdress root@203.0.113.11 root@203.0.113.12 root@203.0.113.13'],
  async run({ engine, flags, rest }) {
    const targets = requireArguments(rest, 'a server').map(parseSshTarget);
    const advertise = advertiseOf(flags['advertise-addr'], targets.length);
    const { readdressServers } = await import('../provision/io/readdress.ts');
    await readdressServers(engine, targets, { advertise, context: engine.context });
  },
});

export const nodeReplace = command({
  name: 'replace',
  about:
    "Replace a node with a new server, which takes over the node's role, labels and data. The old node is then removed. If the old node is down, its data is recovered from the other copies of replicated volumes and from the newest backups",
  takes: 'NODE [USER@]HOST[:PORT]',
  flags: {
    yes: { short: 'y', about: 'Do not ask for confirmation, even if data would be lost' },
    ...ALLOW_DOWNTIME,
    ...SETUP_FLAGS,
    ...SOURCE,
  },
  waits: true,
  examples: ['shoal node replace h2 root@203.0.113.4'],
  async run({ engine, flags, rest }) {
    const [old, server, ...more] = rest;
    if (old === undefined || server === undefined || more.length > 0)
      throw new UsageError('this command requires a node and a server');
    const target = parseSshTarget(server);
    const options = {
      ...(await setupOptions(flags)),
      isAgreed: flags.yes === true,
      allowDowntime: flags['allow-downtime'] === true,
      context: engine.context,
      backups: () => sourceOf(engine, flags),
      hasOwnSource: flags.from !== undefined,
    };
    const { replaceServer } = await import('../provision/io/replace-server.ts');
    await replaceServer(engine, old, target, options);
  },
});

function advertiseOf(address: string | undefined, servers: number): string | undefined {
  if (address !== undefined && servers > 1)
    throw new UsageError('--advertise-addr applies to one server: add the servers one at a time');
  if (address === undefined || parseIp(address) !== undefined) return address;
  throw new UsageError(`invalid --advertise-addr "${address}": expected an IP address`);
}

async function setupOptions(flags: Values<typeof SETUP_FLAGS>, servers = 1): Promise<SetupOptions> {
  const { 'skip-check': skipped = [], checksums } = flags;
  const advertise = advertiseOf(flags['advertise-addr'], servers);
  const unknown = skipped.find((name) => !SKIPPABLE.some((known) => known === name));
  if (unknown !== undefined) {
    throw new UsageError(
      `invalid --skip-check "${unknown}": expected one of ${SKIPPABLE.join(', ')}`,
    );
  }
  if (checksums !== undefined && flags.package === undefined) {
    throw new UsageError('--checksums requires --package');
  }
  const { packageLocations } = await import('../provision/io/package-files.ts');
  const locations = packageLocations(flags.package ?? []);
  return { advertise, skipped, packages: { locations, checksums }, disk: diskOf(flags) };
}

function diskOf({ 'replication-disk': disk }: Values<typeof DISK_FLAG>): string | undefined {
  if (disk === undefined || disk.startsWith('/dev/')) return disk;
  throw new UsageError(`invalid --replication-disk "${disk}": expected a path such as /dev/sdb`);
}

async function acmeRequest(flags: Values<typeof ACME_FLAGS>): Promise<AcmeRequest | undefined> {
  const { 'acme-email': email, 'acme-directory': name, 'acme-ca-root': rootPath } = flags;
  if (email === undefined) {
    if (name === undefined && rootPath === undefined && !flags['accept-terms']) return undefined;
    throw new UsageError('to enable ACME, add --acme-email');
  }
  if (!flags['accept-terms']) {
    const where = name === undefined ? ' at https://letsencrypt.org/repository/' : '';
    throw new UsageError(
      `read the certificate authority's terms of service${where}, and add --accept-terms`,
    );
  }
  const directory = directoryUrl(name ?? 'letsencrypt');
  const caPem = rootPath === undefined ? '' : (await readTextFile(rootPath)).text;
  const unused = { eabKeyId: '', eabSecret: '', profile: '', dnsForAll: false };
  checkAcmeSettings({ directory, email, caPem, termsAccepted: true, ...unused });
  return { Directory: directory, Email: email, CARoot: caPem };
}
