import { addressText } from '../../shared/dashboard/route-text.ts';
import type { RoutesJson } from '../../shared/docker/api/routes.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { printLine, printList, warn } from '../output/io/output.ts';
import { routeRows, routeWarnings } from '../output/route-rows.ts';

const ls = command({
  name: 'ls',
  about: 'List HTTP routes with their certificates and their traffic in the last 30 seconds',
  flags: {
    filter: {
      value: 'KEY=VALUE',
      many: true,
      about: 'Show only the routes that match service=NAME or host=NAME',
    },
    quiet: { short: 'q', about: 'Print only the host names and paths' },
  },
  examples: ['shoal route ls', 'shoal route ls --filter host=shop.example.com --format json'],
  async run({ engine, flags }) {
    const listed = await engine.get<RoutesJson>(`/routes?filters=${filtersOf(flags.filter ?? [])}`);
    if (flags.quiet) {
      for (const route of listed.Routes) {
        for (const host of route.Hosts) printLine(addressText(host, route));
      }
      return;
    }
    printList(flags, listed.Routes, routeRows(listed.Routes, Date.now()));
    for (const warning of routeWarnings(listed)) warn(warning);
  },
});

function filtersOf(pairs: readonly string[]): string {
  const filters = new Map<string, string[]>();
  for (const pair of pairs) {
    const [, key, value] = /^([^=]+)=(.+)$/.exec(pair) ?? [];
    if (key === undefined || value === undefined) {
      throw new UsageError(`invalid --filter "${pair}": expected service=NAME or host=NAME`);
    }
    filters.set(key, [...(filters.get(key) ?? []), value]);
  }
  return encodeURIComponent(JSON.stringify(Object.fromEntries(filters)));
}

export const route: Group = { name: 'route', about: 'Show HTTP routes', commands: [ls] };
