import { top as loads } from '../autoscale/autoscale.ts';
import { command } from '../command-line/command.ts';
import { isTerminal, put } from '../output/io/output.ts';

export const top = command({
  name: 'top',
  about: 'Show the load of scaled services against their targets',
  flags: { 'no-stream': { about: 'Print once and exit, also on a terminal' } },
  examples: ['shoal top', 'shoal top --no-stream'],
  async run({ engine, flags }) {
    const isLive = isTerminal() && flags.format !== 'json' && !flags['no-stream'];
    const shown = await loads(engine, isLive);
    if (shown !== undefined) put(flags, shown);
  },
});
