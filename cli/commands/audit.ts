import { command } from '../command-line/command.ts';
import { timeText } from '../command-line/scope.ts';
import { apiTime } from '../command-line/time-flag.ts';
import { printList, warn } from '../output/io/output.ts';

type Change = Readonly<{
  At: string;
  Who: string;
  Way: string;
  From: string;
  Host: string;
  Action: string;
  Kind: string;
  Name: string;
  /** The command line of an action on a task's container. */
  Command: string;
  Result: string;
}>;

export const audit = command({
  name: 'audit',
  about: 'Show the audit log of cluster changes (managers only)',
  flags: {
    since: {
      value: 'TIME',
      about: 'Show changes since a timestamp or a relative time, for example 24h or 7d',
    },
    user: { value: 'NAME', about: 'Show only the changes made by this user' },
    limit: {
      value: 'COUNT',
      about: 'Maximum number of changes to show, counted from the most recent (default: 100)',
    },
  },
  examples: ['shoal audit --since 24h', 'shoal audit --user ann --limit 1000'],
  async run({ engine, flags }) {
    const query = new URLSearchParams({
      since: apiTime(flags.since),
      who: flags.user ?? '',
      limit: flags.limit ?? '0',
    });
    const { Changes, Missing } = await engine.get<{
      Changes: readonly Change[];
      Missing: readonly string[];
    }>(`/audit?${query}`);
    printList(flags, Changes, {
      headings: ['TIME', 'WHO', 'FROM', 'CHANGE', 'OBJECT', 'RESULT'],
      rows: Changes.map((change) => [
        timeText(change.At),
        change.Who,
        [change.From || change.Way, change.Host].filter((part) => part !== '').join(' on '),
        [change.Action, change.Command].filter(Boolean).join(' '),
        [change.Kind, change.Name].filter((part) => part !== '').join(' '),
        change.Result,
      ]),
    });
    if (Missing.length > 0)
      warn(
        `the audit log is incomplete: cannot read the entries of these managers: ${Missing.join(', ')}`,
      );
  },
});
