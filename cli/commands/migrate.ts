import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { planText, rollbackText } from '../migrate/plan-text.ts';
import { itemsOf } from '../migrate/plan-types.ts';
import { printOutput } from '../output/io/output.ts';
import { confirm } from '../terminal/io/confirm.ts';
import { traefikText } from '../traefik/text.ts';

export const migrate = command({
  name: 'migrate',
  about: 'Migrate containers and Swarm services from Docker on this host to Shoal',
  flags: {
    from: {
      value: 'ADDRESS',
      about: 'Address of the Docker daemon, for example unix:///var/run/docker.sock (required)',
    },
    plan: { about: 'Show the migration plan without changing anything' },
    yes: { short: 'y', about: 'Do not prompt for confirmation' },
    service: {
      value: 'NAME',
      many: true,
      about: 'Migrate only this service or container and its dependencies',
    },
    'stop-old': {
      about:
        'Stop each service or container in Docker before starting it in Shoal (default). Nothing is removed',
    },
    'no-stop-old': {
      about:
        'Leave the originals running in Docker, and start only the workloads that write no data and need no port of their original',
    },
    live: {
      about:
        'Copy volumes even while they are in use. The copies may be inconsistent, and no workload that writes to them is started',
    },
    'volumes-copied': {
      about:
        'Check that the volumes on other hosts have been copied, and start the services that use them. With --service, the flag also lets that service start if a volume already exists in Shoal, or if the host of a volume is unknown',
    },
    rollback: {
      about:
        'Restart the Docker services and containers that the migration stopped, and remove their replacements from Shoal',
    },
  },
  waits: 'on-host',
  examples: [
    'shoal migrate --from unix:///var/run/docker.sock --plan',
    'shoal migrate --from unix:///var/run/docker.sock --service web',
    'shoal migrate --from unix:///var/run/docker.sock --rollback',
  ],
  async run({ engine, flags }) {
    if (flags.from === undefined)
      throw new UsageError(
        '--from is required: specify the Docker daemon, for example unix:///var/run/docker.sock',
      );
    if (flags['stop-old'] && flags['no-stop-old'])
      throw new UsageError('--stop-old cannot be combined with --no-stop-old');
    // The migration compares the ports and paths of one host, and copies this machine's programs into a helper image.
    if (engine.isRemote || flags.from.startsWith('ssh://')) {
      const address = engine.isRemote ? engine.url : flags.from;
      throw new Error(
        `"shoal migrate" cannot use the remote address ${address}: run it on the host that you migrate`,
      );
    }
    // Imported lazily, so that `--help` starts quickly.
    const { openMigration } = await import('../migrate/io/open.ts');
    const migration = await openMigration(engine, flags.from);
    const only = flags.service ?? [];
    const agreed = async (question: string) =>
      flags.plan !== true && (flags.yes === true || (await confirm(question, '--yes')));

    if (flags.rollback === true) {
      const returns = migration.rollback(only);
      printOutput(flags, { json: returns, text: rollbackText(returns) });
      if (returns.length > 0 && (await agreed('Roll back the migration?')))
        await migration.runRollback(returns);
      return;
    }
    const plan = migration.plan({
      only,
      stopOld: flags['no-stop-old'] !== true,
      live: flags.live === true,
      volumesCopied: flags['volumes-copied'] === true,
    });
    const traefik = migration.traefik(only);
    printOutput(flags, { json: { ...plan, traefik }, text: planText(plan) + traefikText(traefik) });
    const items = itemsOf(plan);
    const hasJobs = items.some(({ job }) => job !== undefined);
    if (hasJobs && (await agreed('Start the migration?'))) await migration.run(plan);
    const refused = items.filter(({ isRefused }) => isRefused).map(({ name }) => name);
    if (refused.length > 0 && flags.plan !== true) {
      throw new Error(
        `cannot start ${refused.join(', ')}, because the volumes on other hosts were not copied: follow the notes above, and run the same command again`,
      );
    }
  },
});
