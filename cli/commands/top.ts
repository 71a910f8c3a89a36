import { top as loads } from '../autoscale/autoscale.ts';
import { command } from '../command-line/command.ts';
import { isTerminal, printOutput } from '../output/io/output.ts';

export const top = command({
  name: 'top',
  about: 'Show a live view of the load and targets of autoscaled services',
  flags: { 'no-stream': { about: 'Print the table once instead of updating it' } },
  failover: 'any-time',
  examples: ['shoal top', 'shoal top --no-stream'],
  async run({ engine, flags }) {
    const isLive = isTerminal() && flags.format !== 'json' && !flags['no-stream'];
    const shown = await loads(engine, isLive);
    if (shown !== undefined) printOutput(flags, shown);
  },
});
