import { type HostPoolJson, hostPoolText, hostSettings } from '../autoscale/host-pool.ts';
import { passphrase } from '../backup/io/passphrase.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import { inputFile } from '../files/io/input-file.ts';
import { printLine, printOutput, showProgress } from '../output/io/output.ts';
import { clusterCa } from './cluster-ca.ts';
import { clusterMaintenance, clusterReboot, clusterUpgrade } from './maintenance.ts';
import { clusterInit } from './provision.ts';
import { DRILL, PASSPHRASE } from './stored-backups.ts';

// Imported lazily, because loading the backup format would account for a third of the startup time of `shoal --help`.
const backups = () => import('../backup/cluster.ts');

const backup = command({
  name: 'backup',
  about: 'Back up the cluster state to an encrypted file (managers only)',
  takes: 'FILE',
  flags: PASSPHRASE,
  examples: ['shoal cluster backup monday.backup --passphrase-file secret.txt'],
  async run({ engine, flags, rest }) {
    const file = oneArgument(rest, 'a file');
    const { value } = await passphrase(flags['passphrase-file'], true);
    const { clusterBackup } = await backups();
    printLine(await clusterBackup(engine, file, value, showProgress('written')));
  },
});

const restore = command({
  name: 'restore',
  about: 'Restore a cluster from a backup, on a host that is not part of a cluster',
  takes: 'FILE',
  flags: {
    ...PASSPHRASE,
    'advertise-addr': {
      value: 'ADDRESS',
      about: 'Address advertised to other nodes',
    },
    ...DRILL,
    'ca-key': {
      value: 'FILE',
      about: 'Private key of the root CA, for a cluster with an external CA. The key is not stored',
    },
  },
  failover: 'never',
  examples: ['shoal cluster restore monday.backup --advertise-addr 10.0.0.1'],
  async run({ engine, flags, rest }) {
    const { clusterRestore } = await backups();
    printLine(
      await clusterRestore(
        engine,
        oneArgument(rest, 'a file'),
        () => passphrase(flags['passphrase-file'], false),
        {
          advertiseAddress: flags['advertise-addr'] ?? '',
          ...(flags.drill && { drill: true }),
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
  about: 'Show or set the image policy, which restricts the images that can run (managers only)',
  flags: {
    'signed-by': {
      value: 'FILE',
      many: true,
      about: 'Require images to be signed by one of these public keys',
    },
    for: {
      value: 'REPOSITORY',
      many: true,
      about:
        'Apply the policy only to matching repositories, where * is a wildcard (default: all images)',
    },
    'vulnerability-db': {
      value: 'PATH',
      about:
        'Reject images with vulnerabilities listed in this OSV database, which must exist on every node',
    },
    severity: {
      value: 'LEVEL',
      about: 'Minimum severity to reject: low, medium, high or critical',
    },
    off: { about: 'Remove the policy and allow all images' },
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
        'invalid combination of flags: --for and --severity require --signed-by or --vulnerability-db, and --off must be used alone',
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
    printOutput(flags, { json: now, text: policyText(now) });
  },
});

function policyText(policy: Policy): string {
  const { Keys, Repositories, VulnerabilityDb: db = '', LeastSeverity: minSeverity = '' } = policy;
  if (Keys.length === 0 && db === '') return 'no image policy is set: all images are allowed\n';
  const scope = Repositories.length === 0 ? 'all images' : Repositories.join(', ');
  const above = minSeverity === '' ? '' : ` of severity ${minSeverity} or above`;
  const scan = db === '' ? '' : `${scope}: must have no vulnerabilities${above} listed in ${db}\n`;
  if (Keys.length === 0) return scan;
  return `${scan}${scope}: must be signed by one of these keys\n${Keys.join('\n')}\n`;
}

const HOST_FLAGS = {
  max: { value: 'N', about: 'Maximum number of provisioned hosts. 0 disables node autoscaling' },
  min: {
    value: 'N',
    about: 'Number of provisioned hosts to keep even if they are idle (default: 0)',
  },
  adding: { value: 'N', about: 'Maximum number of hosts to provision at a time (default: 2)' },
  pending: {
    value: 'DURATION',
    about: 'How long tasks must be pending before a host is provisioned (default: 10s)',
  },
  'join-within': {
    value: 'DURATION',
    about: 'How long to wait for a new host to join before abandoning it (default: 10m)',
  },
  idle: {
    value: 'DURATION',
    about: 'How long a host must be idle before it is removed (default: 10m)',
  },
  'cool-down': {
    value: 'DURATION',
    about: 'How long to wait after a host joins before removing any host (default: 2m)',
  },
  pack: {
    value: 'yes|no',
    about:
      'Move tasks to hosts with spare capacity, so that underused hosts can be removed (default: no)',
  },
} as const satisfies Flags;

const hosts = command({
  name: 'hosts',
  about: 'Show or configure node autoscaling, which provisions hosts for pending tasks',
  flags: HOST_FLAGS,
  examples: ['shoal cluster hosts --max 10 --idle 15m', 'shoal cluster hosts'],
  async run({ engine, flags }) {
    const settings = hostSettings(flags);
    if (Object.keys(settings).length > 0) await engine.post('/cluster/hosts', settings);
    const pool = await engine.get<HostPoolJson>('/cluster/hosts');
    printOutput(flags, { json: pool, text: hostPoolText(pool, Date.now()) });
  },
});

export const cluster: Group = {
  name: 'cluster',
  about:
    'Create, upgrade and reboot a cluster, and manage its backups, the image policy and node autoscaling',
  commands: [
    clusterInit,
    clusterUpgrade,
    clusterReboot,
    clusterMaintenance,
    backup,
    restore,
    clusterCa,
    policy,
    hosts,
  ],
};
