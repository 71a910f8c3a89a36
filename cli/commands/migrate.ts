import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { planText, rollbackText } from '../migrate/plan-text.ts';
import { itemsOf } from '../migrate/plan-types.ts';
import { put } from '../output/io/output.ts';
import { confirm } from '../terminal/io/confirm.ts';

export const migrate = command({
  name: 'migrate',
  about: 'Take over what runs in Docker on this host, or in its Swarm',
  flags: {
    from: { value: 'ADDRESS', about: "Docker's socket: unix:///var/run/docker.sock" },
    plan: { about: 'Show what would happen, and change nothing' },
    yes: { short: 'y', about: 'Do not ask before the plan is carried out' },
    service: {
      value: 'NAME',
      many: true,
      about: 'Take over this service or container alone, with what it needs',
    },
    'stop-old': { about: 'Stop each old one before its successor starts; nothing is removed' },
    live: { about: 'Copy volumes in use as they are: their files may not fit together' },
    'volumes-copied': {
      about: 'Start services whose volumes were copied on the hosts that have them',
    },
    rollback: { about: 'Start again what --stop-old has stopped, and remove its successors here' },
  },
  examples: [
    'shoal migrate --from unix:///var/run/docker.sock --plan',
    'shoal migrate --from unix:///var/run/docker.sock --service web --stop-old',
    'shoal migrate --from unix:///var/run/docker.sock --rollback',
  ],
  async run({ engine, flags }) {
    if (flags.from === undefined) throw new UsageError('use --from unix:///var/run/docker.sock');
    const { openMigration } = await import('../migrate/io/open.ts'); // Lazy, to keep `--help` fast.
    const migration = await openMigration(engine, flags.from);
    const only = flags.service ?? [];
    const agreed = async (question: string) =>
      flags.plan !== true && (flags.yes === true || (await confirm(question, '--yes')));

    if (flags.rollback === true) {
      const returns = migration.rollback(only);
      put(flags, { json: returns, text: rollbackText(returns) });
      if (returns.length > 0 && (await agreed('Go back?'))) await migration.runRollback(returns);
      return;
    }
    const plan = migration.plan({
      only,
      stopOld: flags['stop-old'] === true,
      live: flags.live === true,
      volumesCopied: flags['volumes-copied'] === true,
    });
    put(flags, { json: plan, text: planText(plan) });
    const isAnything = itemsOf(plan).some(({ job }) => job !== undefined);
    if (isAnything && (await agreed('Take this over?'))) await migration.run(plan);
  },
});
