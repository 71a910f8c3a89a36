import { readTextFile } from '../../shared/text/io/text-file.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Values } from '../command-line/command.ts';
import { printOutput } from '../output/io/output.ts';

type Policy = Readonly<{
  Keys: readonly string[];
  Repositories: readonly string[];
  VulnerabilityDb?: string;
  LeastSeverity?: string;
}>;

const POLICY_FLAGS = {
  'signed-by': {
    value: 'FILE',
    many: true,
    about: 'Require images to be signed by one of these public keys',
  },
  'no-signatures': { about: 'Stop requiring signatures' },
  for: {
    value: 'REPOSITORY',
    many: true,
    about:
      'Apply the policy only to matching repositories, where * is a wildcard. An empty value selects all images (default)',
  },
  'vulnerability-db': {
    value: 'PATH',
    about:
      'Reject images with vulnerabilities listed in this OSV database, which must exist on every node',
  },
  'no-vulnerability-check': { about: 'Stop checking images for vulnerabilities' },
  severity: {
    value: 'LEVEL',
    about:
      'Minimum severity to reject: low, medium, high or critical. An empty value rejects all (default)',
  },
  off: { about: 'Remove the policy and allow all images' },
} as const satisfies Flags;

export const policy = command({
  name: 'policy',
  about:
    'Show or change the image policy, which restricts the images that can run. Settings that you omit keep their values (managers only)',
  flags: POLICY_FLAGS,
  examples: [
    'shoal image policy --vulnerability-db /etc/shoal/debian.zip --severity high',
    'shoal image policy --signed-by ci.pub --for "registry.example/*"',
    'shoal image policy',
    'shoal image policy --off',
  ],
  async run({ engine, flags }) {
    const path = '/cluster/image-policy';
    const isChanged = Object.keys(POLICY_FLAGS).some((name) => name !== 'off' && name in flags);
    if (flags.off && isChanged) throw new UsageError('--off cannot be combined with other flags');
    if (flags.off) await engine.post(path, { Keys: [], Repositories: [] });
    else if (isChanged)
      await engine.post(path, await changedPolicy(await engine.get<Policy>(path), flags));
    const now = await engine.get<Policy>(path);
    printOutput(flags, { json: now, text: policyText(now) });
  },
});

async function changedPolicy(before: Policy, flags: Values<typeof POLICY_FLAGS>): Promise<Policy> {
  const { 'signed-by': files, 'vulnerability-db': db, for: patterns, severity } = flags;
  if (files && flags['no-signatures'])
    throw new UsageError('--signed-by cannot be combined with --no-signatures');
  if (db !== undefined && flags['no-vulnerability-check'])
    throw new UsageError('--vulnerability-db cannot be combined with --no-vulnerability-check');
  // An unset variable in a script must not turn a check off.
  if (db === '' || files?.includes(''))
    throw new UsageError(
      '--signed-by and --vulnerability-db require a file: to turn a check off, use --no-signatures or --no-vulnerability-check',
    );
  const given =
    files && (await Promise.all(files.map(async (file) => (await readTextFile(file)).text.trim())));
  const Keys = given ?? (flags['no-signatures'] ? [] : before.Keys);
  const VulnerabilityDb = db ?? (flags['no-vulnerability-check'] ? '' : before.VulnerabilityDb);
  const hasCheck = Keys.length > 0 || Boolean(VulnerabilityDb);
  const repositories = patterns?.filter((pattern) => pattern !== '');
  if (!hasCheck && repositories?.length)
    throw new UsageError('--for requires --signed-by or --vulnerability-db');
  if (!VulnerabilityDb && severity) throw new UsageError('--severity requires --vulnerability-db');
  return {
    Keys,
    Repositories: hasCheck ? (repositories ?? before.Repositories) : [],
    ...(VulnerabilityDb && {
      VulnerabilityDb,
      LeastSeverity: severity ?? before.LeastSeverity ?? '',
    }),
  };
}

function policyText(policy: Policy): string {
  const { Keys, Repositories, VulnerabilityDb: db = '', LeastSeverity: minSeverity = '' } = policy;
  if (Keys.length === 0 && db === '') return 'no image policy is set: all images are allowed\n';
  const scope = Repositories.length === 0 ? 'all images' : Repositories.join(', ');
  const above = minSeverity === '' ? '' : ` of severity ${minSeverity} or above`;
  const scan = db === '' ? '' : `${scope}: must have no vulnerabilities${above} listed in ${db}\n`;
  if (Keys.length === 0) return scan;
  return `${scan}${scope}: must be signed by one of these keys\n${Keys.join('\n')}\n`;
}
