import { command } from '../command-line/command.ts';
import { timeText } from '../command-line/rights.ts';
import { show, warn } from '../output/io/output.ts';

type Change = Readonly<{
  At: string;
  Who: string;
  Way: string;
  From: string;
  Host: string;
  Action: string;
  Kind: string;
  Name: string;
  /** Absent in responses from older versions. */
  Command?: string;
  Result: string;
}>;

export const audit = command({
  name: 'audit',
  about: 'Show who changed what in the cluster, on a manager',
  flags: {
    since: { value: 'TIME', about: 'Begin at a time or so long ago, for example 24h' },
    user: { value: 'NAME', about: 'Show the changes of one user' },
    limit: { value: 'COUNT', about: 'Show so many of the newest (default: 100)' },
  },
  examples: ['shoal audit --since 24h', 'shoal audit --user ann --limit 1000'],
  async run({ engine, flags }) {
    const query = new URLSearchParams({
      since: flags.since ?? '',
      who: flags.user ?? '',
      limit: flags.limit ?? '0',
    });
    const { Changes, Missing } = await engine.get<{
      Changes: readonly Change[];
      Missing: readonly string[];
    }>(`/audit?${query}`);
    show(flags, Changes, {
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
      warn(`changes made by these managers are missing: ${Missing.join(', ')}`);
  },
});
