import { h } from 'preact';
import type { RoutesJson } from '../../shared/docker/api/routes.ts';
import { searchTextsOf } from '../addresses.ts';
import { type HttpRouteRow, httpRouteRows } from '../http-routes.ts';
import { faultsOf } from '../model.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { Headings, Links, Panel, Replicas, StatusDot, type ViewContext } from './parts.ts';
import { emptyText } from './tables.ts';
import { outdatedText, usePolled } from './use-polled.ts';

const MAX_PROXY_PROBLEMS = 3;
const HEADINGS = [
  'Route',
  'Ready',
  'Certificate',
  'Requests/s',
  'Errors',
  'Abandoned',
  'Median',
  'p95',
];

/** The list page for HTTP routes. A row opens the route's service. */
export function HttpRoutes({ shared }: Readonly<{ shared: ViewContext }>) {
  const { cluster, query, navigate } = shared;
  const polled = usePolled<RoutesJson>('routes');
  const { last: listed } = polled;
  const problem = outdatedText(polled);
  const nowMs = listed === undefined ? 0 : Date.parse(listed.Now);
  const rows = httpRouteRows(
    listed?.Routes ?? [],
    faultsOf(cluster.problems),
    nowMs,
    cluster.httpsPort,
  ).filter(({ addresses, serviceName }) =>
    matches(query, serviceName, ...searchTextsOf(addresses)),
  );
  const problems = [...(problem === '' ? [] : [problem]), ...(listed ? proxyProblems(listed) : [])];
  const proxies = listed?.Proxies ?? 0;
  return h(
    Panel,
    {
      name: 'page',
      title: 'HTTP routes',
      ...(listed && { count: rows.length }),
      aside:
        proxies > 0 &&
        h(
          'small',
          { class: 'note' },
          `last 30 s, on ${proxies} proxy ${proxies === 1 ? 'node' : 'nodes'}`,
        ),
    },
    problems.map((text) => h('p', { key: text, class: 'problem', role: 'alert' }, text)),
    rows.length > 0 && h(Headings, { kind: 'http-route', texts: HEADINGS }),
    h(List<HttpRouteRow>, {
      label: 'routes',
      items: rows,
      rowHeight: 52,
      keyOf: ({ key }) => key,
      open: ({ serviceId }) => navigate({ kind: 'service', id: serviceId }),
      empty: listed
        ? emptyText(query, 'No routes. Add x-http to a service in a Compose file.')
        : '',
      draw: drawRoute,
    }),
  );
}

function proxyProblems({ Routes, Proxies, ProxyProblems }: RoutesJson): string[] {
  if (Routes.length > 0 && Proxies === 0) {
    return ['No node runs a proxy. See the constraints in "shoal route proxy inspect".'];
  }
  const more = ProxyProblems.length - MAX_PROXY_PROBLEMS;
  return [
    ...ProxyProblems.slice(0, MAX_PROXY_PROBLEMS).map(
      ({ Hostname, Message }) => `Proxy on ${Hostname}: ${Message}`,
    ),
    ...(more > 0 ? [`And ${more} more. "shoal route ls" lists all of them.`] : []),
  ];
}

function drawRoute(row: HttpRouteRow) {
  const { level, addresses, note, ready, desired, certificate, issuer } = row;
  const figure = (title: string, text: string) => h('span', { class: 'figure', title }, text);
  return h(
    'div',
    { class: 'cells http-route' },
    h(StatusDot, { level }),
    h(
      'span',
      { class: 'two' },
      h(
        'span',
        { class: 'name', title: addresses.map(({ text }) => text).join(', ') },
        h(Links, { addresses }),
      ),
      h('span', { class: level === 'bad' ? 'reason bad' : 'quiet', title: note }, note),
    ),
    h(Replicas, { running: ready, wanted: desired, level: ready < desired ? 'busy' : 'ok' }),
    h('span', { class: 'certificate quiet', title: issuer }, certificate),
    figure('Requests per second', row.requests),
    figure('Responses with a 5xx status', row.errors),
    figure('Requests whose client left before the response', row.abandoned),
    figure('Median latency', row.p50),
    figure('95th percentile of the latency', row.p95),
  );
}
