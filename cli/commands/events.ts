import { filtersOf, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { apiTime } from '../command-line/time-flag.ts';
import { ConnectionLostError } from '../engine/io/connection.ts';
import { printEvents } from '../output/io/print-events.ts';

const STREAM_CLOSED =
  'the connection to the daemon was closed, so later events are missing: run the command again with --since';

export const events = command({
  name: 'events',
  about: "Follow the events of the cluster's objects, and of this host's containers",
  flags: {
    filter: {
      value: 'KEY=VALUE',
      many: true,
      about: 'Show only matching events, for example type=node or service=shop_web',
    },
    since: {
      value: 'TIME',
      about:
        'First print the recent events that have occurred since a timestamp or a relative time, for example 10m or 2d. As in Docker, a manager keeps only the last 256 events of the cluster',
    },
    until: { value: 'TIME', about: 'Stop at a timestamp or a relative time. 0s means now' },
  },
  examples: ['shoal events --filter type=service', 'shoal events --since 1h --until 0s'],
  async run({ engine, flags: { filter = [], since = '', until = '', format = 'table' } }) {
    if (format !== 'table' && format !== 'json')
      throw new UsageError(`invalid --format "${format}": expected table or json`);
    const filters = filtersOf(filter, 'KEY=VALUE, such as type=node');
    const range = new URLSearchParams({ since: apiTime(since), until: apiTime(until) });
    const input = await engine.stream(`/events?${range}&filters=${filters}`);
    await printEvents(input, format).catch((cause: unknown) => {
      throw cause instanceof ConnectionLostError ? new Error(STREAM_CLOSED, { cause }) : cause;
    });
    if (until === '') throw new Error(STREAM_CLOSED);
  },
});
