import { readTextFile } from '../../shared/text/io/text-file.ts';
import { positiveInteger, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { printLine } from '../output/io/output.ts';
import { confirm } from '../terminal/io/confirm.ts';
import { DRILL, SOURCE, sourceOf } from './stored-backups.ts';

export const recover = command({
  name: 'recover',
  about:
    'Restore a lost cluster with its images and volumes onto new hosts. If it is interrupted, run it again',
  flags: {
    ...SOURCE,
    from: {
      value: 'TARGET',
      about:
        'Location of the backups: an absolute path on this machine, s3://BUCKET/PREFIX or restic:REPOSITORY (required)',
    },
    plan: { about: 'Show the plan and change nothing' },
    yes: { short: 'y', about: 'Do not prompt for confirmation' },
    ...DRILL,
    at: {
      value: 'TIME',
      about: 'Use the newest backups up to this time, such as 2026-01-05T03:00:00Z',
    },
    'cluster-id': {
      value: 'ID',
      about: 'ID of the cluster to recover, if the backup location has backups of several clusters',
    },
    node: {
      value: 'LOST=NEW',
      many: true,
      about:
        'Choose the new node that replaces a lost node (default: match the nodes by hostname, and assign the remaining nodes in order)',
    },
    nodes: {
      value: 'NUMBER',
      about:
        'Number of nodes that the new cluster must have before the recovery continues (default: the current number if the new cluster already exists, otherwise the number of nodes that were ready at the time of the backup)',
    },
    release: {
      value: 'SERVICE',
      many: true,
      about:
        'Start this service even if something that it needs is missing: its image, a host path, or the backup of one of its volumes',
    },
    'skip-volume': {
      value: 'VOLUME',
      many: true,
      about:
        'Do not restore this volume, and start the services that use it without the backed-up data',
    },
    'recreate-volume': {
      value: 'VOLUME',
      many: true,
      about:
        'Create this CSI volume again, and restore its backup into it. Use this flag if the volume no longer exists in the storage system',
    },
    'mount-image': {
      value: 'IMAGE',
      about:
        'Image for the temporary tasks that mount cluster volumes during the restore. The image must contain the "sleep" command (default: the image of the service that uses the volume)',
    },
    'advertise-addr': {
      value: 'ADDRESS',
      about: 'Address that this host advertises to other nodes, if it is in no cluster yet',
    },
    'ca-key': {
      value: 'FILE',
      about: 'Private key of the root CA, for a cluster with an external CA',
    },
  },
  waits: 'on-host',
  examples: [
    'shoal backup recover --from /mnt/backups --plan',
    'shoal backup recover --from s3://backups/shoal --endpoint https://s3.example --credentials-file keys.txt',
    'shoal backup recover --from /mnt/backups --drill --nodes 1 --yes',
  ],
  async run({ engine, flags, rest }) {
    if (rest.length > 0)
      throw new UsageError('"backup recover" takes no arguments: select a backup with --at');
    if (flags.from === undefined)
      throw new UsageError(
        '--from is required: specify a directory, s3://BUCKET/PREFIX or restic:REPOSITORY',
      );
    const { parseUntilMs } = await import('../backup/recovery/point-in-time.ts');
    const { recoverCluster } = await import('../backup/recovery/io/recover.ts');
    const caKey = flags['ca-key'];
    const untilMs = parseUntilMs(flags.at);
    const nodes = positiveInteger('--nodes', flags.nodes);
    const source = await sourceOf(engine, flags);
    await recoverCluster(engine, {
      untilMs,
      nodes,
      source,
      passphrase: source.passphrase,
      async proceeds() {
        const question = 'Recover the cluster?';
        const agreed = !flags.plan && (flags.yes === true || (await confirm(question, '--yes')));
        if (!agreed) printLine('Nothing was changed.');
        return agreed;
      },
      restore: {
        advertiseAddress: flags['advertise-addr'] ?? '',
        drill: flags.drill === true,
        ...(caKey && { caKeyPem: (await readTextFile(caKey)).text }),
      },
      clusterId: flags['cluster-id'],
      choices: flags.node ?? [],
      released: flags.release ?? [],
      recreated: flags['recreate-volume'] ?? [],
      skipped: flags['skip-volume'] ?? [],
      mountImage: flags['mount-image'],
    });
  },
});
