import type { VerdictJson } from '../../../shared/docker/api/release.ts';
import type { RoutesJson, VisitJson } from '../../../shared/docker/api/routes.ts';
import { PORT_TIMEOUT_MS, PROBE_TIMEOUT_MS } from '../../../shared/model/http/probe.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Address } from './urls.ts';

export type VisitedRoutes = Pick<RoutesJson, 'Routes' | 'Visits'>;

/** Returns an address with the result of its visit, such as `https://shop.test  200 "Shop"`. */
export function addressLine(
  address: Address,
  routes: VisitedRoutes | undefined,
  verdict?: VerdictJson,
): string {
  const visit = routes?.Visits?.find((one) => isVisitOf(one, address));
  const text = visit
    ? `${visitedUrl(address.url, visit)}  ${resultText(visit)}`
    : `${address.url}  ${unvisitedText(address, routes, verdict)}`;
  const caveats = caveatsOf(address, routes);
  return printable(caveats.length > 0 ? `${text}  [${caveats.join(', ')}]` : text);
}

function unvisitedText(
  { serviceId, serviceName, route, publishedPort }: Address,
  routes: VisitedRoutes | undefined,
  verdict: VerdictJson | undefined,
): string {
  if (route === undefined && publishedPort === undefined) return 'not checked';
  const stored = verdict?.Addresses.find(
    (one) =>
      one.Service === serviceName && one.Route === route && one.PublishedPort === publishedPort,
  );
  if (stored !== undefined)
    return `${stored.Result === 'failed' ? 'not served' : 'not checked'}, because ${stored.Reason}`;
  const status = routes?.Routes.find(
    ({ ServiceID, Name }) => ServiceID === serviceId && Name === route,
  );
  const isIdle = status?.ReadyBackends === 0 && !status.RedirectTo;
  return isIdle ? 'not checked, because no task is ready' : 'not checked';
}

/** Returns what can keep a browser from a route. A visit goes directly to a task, so it needs neither DNS nor a certificate. */
function caveatsOf({ serviceId, host }: Address, routes: VisitedRoutes | undefined): string[] {
  if (host === undefined) return [];
  const found = routes?.Routes.filter(({ ServiceID }) => ServiceID === serviceId)
    .flatMap(({ Hosts }) => Hosts)
    .find(({ Host }) => Host === host);
  if (found === undefined) return [];
  const { Dns, Certificate, CertificatePending } = found;
  const isPublic = Certificate !== undefined && Certificate.Source !== 'cluster';
  return [
    ...(Dns === 'missing' ? ['no DNS record'] : []),
    ...(Dns === 'unknown' ? ['DNS not checked'] : []),
    ...(isPublic ? [] : [`no public certificate${CertificatePending ? ' yet' : ''}`]),
  ];
}

export function isVisitOf(visit: VisitJson, { serviceId, route, publishedPort }: Address): boolean {
  return (
    visit.ServiceID === serviceId && visit.Route === route && visit.PublishedPort === publishedPort
  );
}

/** A port gets a scheme once it has responded with HTTP. */
export function visitedUrl(url: string, { PublishedPort, Status }: VisitJson): string {
  return PublishedPort && Status ? `http://${url}` : url;
}

function resultText({ Status, Title, Path, Location, Error: error }: VisitJson): string {
  if (Status === undefined)
    return `no HTTP response within ${(error ? PROBE_TIMEOUT_MS : PORT_TIMEOUT_MS) / 1000} s`;
  const detail = Location ? `to ${Location}` : Title && JSON.stringify(Title);
  return [Status, detail, Path && `(${Path})`].filter(Boolean).join(' ');
}
