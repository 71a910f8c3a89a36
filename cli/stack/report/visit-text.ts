import type { RoutesJson, VisitJson } from '../../../shared/docker/api/routes.ts';
import { PORT_TIMEOUT_MS, PROBE_TIMEOUT_MS } from '../../../shared/model/http/probe.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Address } from './urls.ts';

/** Returns an address with the result of its visit, such as `https://shop.test  200 "Shop"`. */
export function addressLine(address: Address, routes: RoutesJson | undefined): string {
  const { url, serviceId, route } = address;
  const visit = routes?.Visits?.find((one) => isVisitOf(one, address));
  if (visit !== undefined) return printable(`${visitedUrl(url, visit)}  ${resultText(visit)}`);
  const status = routes?.Routes.find(
    ({ ServiceID, Name }) => ServiceID === serviceId && Name === route,
  );
  return status?.ReadyBackends === 0 && !status.RedirectTo
    ? `${url}  not visited, because no task is ready`
    : url;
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
