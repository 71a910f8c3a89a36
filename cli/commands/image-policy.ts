import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { inputFile } from '../files/io/input-file.ts';
import { printOutput, warn } from '../output/io/output.ts';

type Policy = Readonly<{
  Keys: readonly string[];
  Repositories: readonly string[];
  VulnerabilityDb?: string;
  LeastSeverity?: string;
}>;

export const policy = command({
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
    'shoal image policy --vulnerability-db /etc/shoal/debian.zip --severity high',
    'shoal image policy --signed-by ci.pub --for "registry.example/*"',
    'shoal image policy',
    'shoal image policy --off',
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
      const before = await engine.get<Policy>(path);
      await engine.post(path, {
        Keys: keys,
        Repositories: repositories,
        VulnerabilityDb: db,
        LeastSeverity: severity,
      });
      if (!off && before.Keys.length > 0 && keys.length === 0)
        warn(
          'the new policy no longer requires signatures: to keep that, repeat it with --signed-by',
        );
      if (!off && before.VulnerabilityDb && db === '')
        warn(
          'the new policy no longer checks vulnerabilities: to keep that, repeat it with --vulnerability-db',
        );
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
