import { addressText } from '../../shared/dashboard/route-text.ts';
import { MAX_LOG_TAIL } from '../../shared/docker/api/merged-log.ts';
import type { RoutesJson } from '../../shared/docker/api/routes.ts';
import { filtersOf, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { readProblems } from '../engine/io/problems.ts';
import { printLine, printList, warn } from '../output/io/output.ts';
import { routeRows, routeWarnings } from '../output/route-rows.ts';
import { printAccessLog } from '../route/io/access-log.ts';
import { proxyInspect, proxyUpdate } from './route-proxy.ts';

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
    const listed = await engine.get<RoutesJson>(
      `/routes?filters=${filtersOf(flags.filter ?? [], 'service=NAME or host=NAME')}`,
    );
    if (flags.quiet) {
      for (const route of listed.Routes) {
        for (const host of route.Hosts) printLine(addressText(host, route));
      }
      return;
    }
    printList(flags, listed.Routes, routeRows(listed.Routes, Date.now()));
    const problems = (await readProblems(engine)).Problems;
    for (const warning of routeWarnings(listed, problems)) warn(warning);
  },
});

const logs = command({
  name: 'logs',
  about: 'Show the requests to HTTP routes from all nodes, in chronological order',
  flags: {
    filter: {
      value: 'KEY=VALUE',
      many: true,
      about:
        'Show only the requests that match host=NAME, service=NAME, status=404 or 5xx, method=POST, path=PREFIX, client=CIDR or node=NAME',
    },
    follow: { short: 'f', about: 'Keep printing new requests' },
    tail: {
      short: 'n',
      value: 'COUNT',
      about: `Number of matching requests to show from the end of the log, at most ${MAX_LOG_TAIL} (default: all)`,
    },
    since: {
      value: 'TIME',
      about: 'Show requests since a timestamp or a relative time, for example 10m or 2d',
    },
    until: { value: 'TIME', about: 'Show requests until a timestamp or a relative time' },
  },
  waits: true,
  examples: [
    'shoal route logs --follow --tail 20',
    'shoal route logs --since 1h --filter host=shop.example.com --filter status=5xx',
    'shoal route logs --filter service=shop_web --format json',
  ],
  async run({ engine, flags }) {
    const { filter = [], follow, tail = 'all', since = '', until = '', format = 'table' } = flags;
    if (format !== 'table' && format !== 'json') {
      throw new UsageError(`invalid --format "${format}": expected table or json`);
    }
    const filters = filtersOf(filter, 'KEY=VALUE, such as status=5xx');
    await printAccessLog(engine, { follow: follow === true, tail, since, until, filters, format });
  },
});

export const route: Group = {
  name: 'route',
  about: 'Show HTTP routes and their requests, and configure their proxies',
  commands: [ls, logs, proxyInspect, proxyUpdate],
};
