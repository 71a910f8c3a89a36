import { type HostPoolJson, hostPoolText, hostSettings } from '../autoscale/host-pool.ts';
import { passphrase } from '../backup/io/passphrase.ts';
import { one, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import { inputFile } from '../files/io/input-file.ts';
import { printLine, put, showProgress } from '../output/io/output.ts';

// Imported lazily, because loading the backup format would account for a third of the startup time of `shoal --help`.
const backups = () => import('../backup/cluster.ts');

const PASSPHRASE = {
  'passphrase-file': {
    value: 'FILE',
    about:
      'Read the passphrase from the first line of a file (default: SHOAL_PASSPHRASE, else ask)',
  },
} as const satisfies Flags;

const backup = command({
  name: 'backup',
  about: "Write the cluster's state to an encrypted file, on a manager",
  takes: 'FILE',
  flags: PASSPHRASE,
  examples: ['shoal cluster backup monday.backup --passphrase-file secret.txt'],
  async run({ engine, flags, rest }) {
    const file = one(rest, 'a file');
    const { words } = await passphrase(flags['passphrase-file'], true);
    const { clusterBackup } = await backups();
    printLine(await clusterBackup(engine, file, words, showProgress('written')));
  },
});

const restore = command({
  name: 'restore',
  about: 'Restore a cluster on a host that is in none',
  takes: 'FILE',
  flags: {
    ...PASSPHRASE,
    'advertise-addr': {
      value: 'ADDRESS',
      about: 'Address at which the other nodes reach this one',
    },
    'ca-key': {
      value: 'FILE',
      about: 'Key of the root, if an external CA has it; it is not stored',
    },
  },
  examples: ['shoal cluster restore monday.backup --advertise-addr 10.0.0.1'],
  async run({ engine, flags, rest }) {
    const { clusterRestore } = await backups();
    printLine(
      await clusterRestore(
        engine,
        one(rest, 'a file'),
        () => passphrase(flags['passphrase-file'], false),
        {
          advertiseAddress: flags['advertise-addr'] ?? '',
          ...(flags['ca-key'] && { caKeyPem: (await inputFile(flags['ca-key'])).text }),
        },
        showProgress('read'),
      ),
    );
  },
});

type Policy = Readonly<{
  Keys: readonly string[];
  Repositories: readonly string[];
  VulnerabilityDb?: string;
  LeastSeverity?: string;
}>;

const policy = command({
  name: 'policy',
  about: 'Show or set which images may run in the cluster, on a manager',
  flags: {
    'signed-by': {
      value: 'FILE',
      many: true,
      about: 'Refuse images without a signature by this public key, or by another one given so',
    },
    for: {
      value: 'REPOSITORY',
      many: true,
      about: 'Judge only these, with * for any text (default: all images)',
    },
    'vulnerability-db': {
      value: 'PATH',
      about: "Refuse images with vulnerabilities of this file in OSV's format, which each node has",
    },
    severity: { value: 'LEVEL', about: 'Of these only low, medium, high or critical, and above' },
    off: { about: 'Let all images run' },
  },
  examples: [
    'shoal cluster policy --vulnerability-db /etc/shoal/debian.zip --severity high',
    'shoal cluster policy --signed-by ci.pub --for "registry.example/*"',
    'shoal cluster policy',
    'shoal cluster policy --off',
  ],
  async run({ engine, flags }) {
    const path = '/cluster/image-policy';
    const { 'signed-by': files = [], for: repositories = [], off = false } = flags;
    const { 'vulnerability-db': db = '', severity = '' } = flags;
    const isSet = files.length > 0 || db !== '';
    const isNarrowed = repositories.length > 0 || severity !== '';
    if (off ? isSet || isNarrowed : isNarrowed && !isSet) {
      throw new UsageError(
        'use --signed-by, --vulnerability-db or both, with or without --for, or --off alone',
      );
    }
    if (off || isSet) {
      const keys = await Promise.all(
        files.map(async (file) => (await inputFile(file)).text.trim()),
      );
      await engine.post(path, {
        Keys: keys,
        Repositories: repositories,
        VulnerabilityDb: db,
        LeastSeverity: severity,
      });
    }
    const now = await engine.get<Policy>(path);
    put(flags, { json: now, text: policyText(now) });
  },
});

function policyText(policy: Policy): string {
  const { Keys, Repositories, VulnerabilityDb: db = '', LeastSeverity: least = '' } = policy;
  if (Keys.length === 0 && db === '') return 'all images may run\n';
  const which = Repositories.length === 0 ? 'all images' : Repositories.join(', ');
  const above = least === '' ? '' : ` of severity ${least} or above`;
  const scan = db === '' ? '' : `${which}: only without vulnerabilities${above} of ${db}\n`;
  if (Keys.length === 0) return scan;
  return `${scan}${which}: only with a signature by one of these keys\n${Keys.join('\n')}\n`;
}

const HOST_FLAGS = {
  max: { value: 'N', about: 'Most hosts that the host program may have made; 0: none' },
  min: { value: 'N', about: 'Hosts that are kept though they are idle (default: 0)' },
  adding: { value: 'N', about: 'Most hosts that are being made at once (default: 2)' },
  pending: { value: 'TIME', about: 'Time that tasks wait before a host is made (default: 10s)' },
  'join-within': {
    value: 'TIME',
    about: 'Give a host up that has not joined by then (default: 10m)',
  },
  idle: { value: 'TIME', about: 'Take a host back that was idle for so long (default: 10m)' },
  'cool-down': {
    value: 'TIME',
    about: 'Time after a join in which no host is taken back (default: 2m)',
  },
  pack: {
    value: 'yes|no',
    about: 'Whether tasks move to other hosts that have room, to free one (default: no)',
  },
} as const satisfies Flags;

const hosts = command({
  name: 'hosts',
  about: 'Show or set how many hosts the host program adds when tasks have no room',
  flags: HOST_FLAGS,
  examples: ['shoal cluster hosts --max 10 --idle 15m', 'shoal cluster hosts'],
  async run({ engine, flags }) {
    const settings = hostSettings(flags);
    if (Object.keys(settings).length > 0) await engine.post('/cluster/hosts', settings);
    const pool = await engine.get<HostPoolJson>('/cluster/hosts');
    put(flags, { json: pool, text: hostPoolText(pool, Date.now()) });
  },
});

export const cluster: Group = {
  name: 'cluster',
  about: 'Back up and restore the cluster, say which images may run in it, and add hosts on demand',
  commands: [backup, restore, policy, hosts],
};
