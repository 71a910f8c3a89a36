// Rules for the managers' outbound connections (metric sources, event sinks and backups), and for the secrets that they use.

import type { AutoscaleMetric, SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { Service, type ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL, STACK_VALUES_LABEL } from '../../../../shared/labels/names.ts';
import { specInLabels } from '../../../../shared/model/autoscale/labels.ts';
import { isSinkSecretName } from '../../../../shared/model/cluster/alert-sink.ts';
import {
  type Address,
  addressOf,
  isStackServiceName,
  parseHttpUrl,
  parseNatsUrls,
  parseRedisAddresses,
} from '../../../../shared/net/address.ts';
import { decodeText } from '../../../../shared/text/decode.ts';
import { parseMailServer } from '../../../integrations/events/messages/mail.ts';
import { parseServiceUrl } from '../../../integrations/events/messages/services.ts';
import { isSink, parseSink, type SinkSettings } from '../../../integrations/events/settings.ts';
import { resolveAddress, type ServiceLookup } from '../../../integrations/outbound/resolve.ts';
import {
  type NetworkLookup,
  networkLookup,
  resolveOnNetworks,
} from '../../../integrations/outbound/service-networks.ts';
import { textData } from '../../../model/secret-data.ts';
import type { ReadView } from '../../../store/types.ts';
import { ifValid, secretUses } from '../secret-uses.ts';
import { hasScopePrefix } from './other-teams.ts';
import { type Context, ownsService, type Restriction, setting } from './rules.ts';

type Source = Extract<NonNullable<AutoscaleMetric['kind']>['value'], { target: unknown }>;
type ServiceContext = Context<ServiceSpec>;

/**
 * Restricts the address of an autoscaling metric source. Managers can connect from the host's network, so the source must
 * be one of the caller's own services, given by its full name (`STACK_SERVICE`). Managers look up any other name in DNS
 * as soon as they cannot reach a service of that name.
 */
export function metricSource(_: string, context: ServiceContext, source: Source): Restriction[] {
  const isOwnService = ({ host }: Address) => isOwnServiceName(host, context);
  const addresses = addressesOf(source);
  // A Sentinel can name any address as its master.
  const isDirect = !('sentinel' in source) || source.sentinel === '';
  if (isDirect && addresses.length > 0 && addresses.every(isOwnService)) return [];
  const where =
    addresses.map(({ host, port }) => `${host}:${port}`).join(', ') || 'an invalid address';
  const reason = `a connection from the managers to ${where}, which is not the full name of a service in the scope, such as shop_redis`;
  return [setting('hosts', reason, requestOf(source, context))];
}

/** Reports whether a host name is the full name of a service in the caller's scope. The service need not exist yet. */
export function isOwnServiceName(host: string, context: ServiceContext): boolean {
  const { view, spec } = context;
  return (
    isStackServiceName(host) &&
    (host === spec.name ||
      ownsService(context, view.byName('service', host)?.spec ?? { name: host, labels: {} }))
  );
}

/**
 * Restricts the use of a secret by a metric source. The secret is checked again if the request that the managers send
 * with it changes.
 */
export function sourceSecret(
  name: string,
  context: ServiceContext,
  auth: SourceAuth,
): Restriction[] {
  const source = sourcesOf(context.spec).find((each) => each.auth === auth);
  return secretRestrictions(
    name,
    context,
    `the secret ${name} for a metric`,
    source && requestOf(source, context),
  );
}

/**
 * Managers resolve host names to services before they use DNS. A new service could therefore receive the managers'
 * connections to an event sink, a backup target or another service's metric source.
 */
export function capturedConnections(context: ServiceContext): Restriction[] {
  const { view, spec } = context;
  const captured = (requester: string, addresses: readonly Address[]) =>
    addresses.filter(
      (address) =>
        changesResolution(view, spec, requester, address) ||
        changesNeighbor(view, spec, requester, address),
    );
  const reason = ({ host, port }: Address) =>
    `a name or port that would redirect the managers' connections to ${host}:${port}`;
  const restrictions = captured('', clusterAddresses(view)).map((address) =>
    setting('admin', reason(address)),
  );
  for (const { id, spec: other } of view.all('service')) {
    for (const source of other === undefined ? [] : sourcesOf(other)) {
      for (const address of captured(id, addressesOf(source))) {
        const isNamed = isStackServiceName(address.host) && hasScopePrefix(context, address.host);
        if (!isNamed && !ownsService(context, other)) {
          restrictions.push(setting('unscoped', reason(address)));
        }
        for (const name of secretsIn(source.auth)) {
          restrictions.push(...secretRestrictions(name, context, reason(address), name));
        }
      }
    }
  }
  return restrictions;
}

/** Returns one reason for each use that the cluster itself makes of a secret. */
export function clusterSecret(name: string, { view }: Context): string[] {
  const uses: string[] = [];
  const backups = view.cluster()?.spec?.backupSchedule;
  if ([backups?.passphraseSecret, backups?.credentialsSecret, backups?.caSecret].includes(name)) {
    uses.push('backups');
  }
  if (view.cluster()?.spec?.dns?.secret === name) uses.push('DNS records');
  if (view.byName('secret', name)?.spec?.labels[STACK_VALUES_LABEL]) uses.push("a stack's values");
  uses.push(...secretUses(view, name).map(({ purpose }) => purpose));
  // Such a secret exists before its sink is created, and for a moment after the sink is removed.
  if (isSinkSecretName(name)) uses.push('an alert sink');
  return name === ''
    ? []
    : [...new Set(uses)].map((use) => `the secret ${name}, which the cluster uses for ${use}`);
}

/** Restricts the use of a secret that the managers read for a service. */
export function secretRestrictions(
  name: string,
  context: Context,
  reason: string,
  details: unknown,
): Restriction[] {
  const labels = context.view.byName('secret', name)?.spec?.labels ?? {};
  return [
    setting({ action: 'use', object: { kind: 'secret', name, labels } }, reason, details),
    ...clusterSecret(name, context).map((use) => setting('admin', use, details)),
  ];
}

/** Reports whether an address resolves differently in a cluster with the service than in one without it. */
function changesResolution(
  view: ReadView,
  spec: ServiceSpec,
  requester: string,
  address: Address,
): boolean {
  if (spec.name !== address.host && !spec.name.endsWith(`_${address.host}`)) return false;
  // The allocator may not have assigned the published ports yet, so use a placeholder for each unassigned port.
  const ports = (spec.endpoint?.ports ?? []).map((port) => ({
    ...port,
    protocol: port.protocol || 'tcp',
    publishedPort: port.publishedPort || 1,
  }));
  const others = [...view.all('service')].filter((each) => each.spec?.name !== spec.name);
  const resolve = (services: readonly Service[]) => {
    const lookup: ServiceLookup = {
      byId: (id) => view.get('service', id),
      byName: (name) => services.find((each) => each.spec?.name === name),
      all: () => services,
    };
    const resolution = resolveAddress(lookup, requester, address);
    return resolution.kind === 'published' ? resolution.service : undefined;
  };
  return (
    resolve(others) !== resolve([...others, Service.fromPartial({ spec, endpoint: { ports } })])
  );
}

/** Reports whether the service changes which service an address names on the networks of the service `requester`. */
function changesNeighbor(
  view: ReadView,
  spec: ServiceSpec,
  requester: string,
  { host }: Address,
): boolean {
  const referrer = view.get('service', requester)?.spec;
  // `requestOf` covers the service's own metric sources.
  if (referrer === undefined || referrer.name === spec.name) return false;
  const [without, including] = [false, true].map((isIncluded) =>
    neighborName(lookupWith(view, spec, isIncluded), referrer, host),
  );
  return without !== including;
}

/** Returns a lookup in which `spec` replaces the stored service of its name, or in which that service is absent. */
function lookupWith(view: ReadView, spec: ServiceSpec, isIncluded: boolean): NetworkLookup {
  const { network, servicesOn } = networkLookup(view);
  const isOn = (id: string) => spec.task?.networks.some(({ target }) => network(target)?.id === id);
  return {
    network,
    servicesOn: (id) => [
      ...[...servicesOn(id)].filter((each) => each.spec?.name !== spec.name),
      ...(isIncluded && isOn(id) ? [{ ...Service.fromPartial({}), spec }] : []),
    ],
  };
}

function neighborName(lookup: NetworkLookup, referrer: ServiceSpec, host: string) {
  const found = resolveOnNetworks(lookup, referrer, host);
  return found.kind === 'service' ? found.service.spec?.name : undefined;
}

function clusterAddresses(view: ReadView): Address[] {
  const endpoint = view.cluster()?.spec?.backupSchedule?.endpoint ?? '';
  return [
    ...(endpoint === '' ? [] : parseAddresses(endpoint, false)),
    ...sinksOf(view).flatMap(({ target }) => sinkAddresses(view, target)),
  ];
}

function sinkAddresses(view: ReadView, target: SinkSettings['target']): Address[] {
  if (target.kind === 'email') return [parseMailServer(target.url)];
  if ('url' in target) return parseAddresses(target.url, target.kind === 'redis');
  const data = textData(view.byName('secret', target.urlSecret));
  return ifValid(() => [addressOf(parseServiceUrl(target.kind, decodeText(data)))]);
}

function sinksOf(view: ReadView): SinkSettings[] {
  return [...view.all('config')]
    .filter(isSink)
    .flatMap((config) => ifValid(() => [parseSink(textData(config))]));
}

function sourcesOf(spec: ServiceSpec): Source[] {
  const metrics = [spec.autoscale, specInLabels(spec.labels)].flatMap(
    (each) => each?.metrics ?? [],
  );
  return metrics.flatMap(({ kind }) =>
    kind !== undefined && 'target' in kind.value ? [kind.value] : [],
  );
}

function addressesOf(source: Source): Address[] {
  return 'address' in source
    ? parseAddresses(source.address, true)
    : parseAddresses(source.url, false);
}

function parseAddresses(text: string, isRedis: boolean): Address[] {
  return ifValid((): Address[] => {
    if (isRedis) return parseRedisAddresses(text);
    return /^\s*https?:/i.test(text) ? [addressOf(parseHttpUrl(text))] : parseNatsUrls(text);
  });
}

/** Returns the settings of a metric source that determine which request a manager sends and which value it reads. */
function requestOf(source: Source, { view, spec }: ServiceContext): unknown {
  // A name without dots is first looked up in the service's own stack.
  const isRelative = addressesOf(source).some(({ host }) => !/[.:]/.test(host));
  const stack = isRelative ? spec.labels[STACK_LABEL] : undefined;
  // Joining or leaving a network can change which server receives the request.
  const lookup = lookupWith(view, spec, true);
  const neighbors = addressesOf(source).map(({ host }) => {
    const name = neighborName(lookup, spec, host);
    return name === host && isStackServiceName(host) ? undefined : name;
  });
  return { ...source, target: undefined, stack, neighbors };
}

function secretsIn(auth: SourceAuth | undefined): string[] {
  const { username: _, ...secrets } = auth ?? { username: '' };
  return Object.values<string>(secrets).filter((name) => name !== '');
}
