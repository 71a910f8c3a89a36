// Finds the surprising changes of ports, host names and variables, and the secrets that return.

import { isPublic } from '../../model/http/internal-routes.ts';
import { routesOf } from '../../model/http/routes.ts';
import { WEB_PORTS } from '../../model/http/web-ports.ts';
import { isLoopbackAddress } from '../../model/network/port-address.ts';
import { labelSecrets, withoutVersion } from '../../model/secret/versions.ts';
import { DATABASES } from '../../model/service/databases.ts';
import { databaseOfView } from './database-kinds.ts';
import { type Facts, type Transition, updatesOf } from './facts.ts';
import type { Finding } from './findings.ts';
import { type PortView, type ServiceView, variablesOf } from './service-view.ts';
import { portText } from './terms.ts';

/** The ports of databases, Memcached and Docker's unencrypted API, which are rarely meant to be public. */
const PRIVATE_PORTS: ReadonlySet<number> = new Set([
  ...DATABASES.flatMap(({ client, ports = [] }) => [...ports, ...(client ? [client.port] : [])]),
  ...[11211, 2375],
]);

export function settingFindings(transition: Transition, facts: Facts): Finding[] {
  return [
    ...returningSecrets(transition, facts),
    ...newPorts(transition),
    ...droppedHosts(transition),
    ...emptiedVariables(transition),
  ];
}

function returningSecrets({ before, after }: Transition, { rotatedSecrets }: Facts): Finding[] {
  const namesOf = ({ secrets, labels }: ServiceView) => [
    ...secrets.map(({ name }) => name),
    ...labelSecrets(labels),
  ];
  return after.flatMap((service) => {
    const used = before.filter(({ name }) => name === service.name).flatMap(namesOf);
    const returning = namesOf(service).filter(
      (one) => rotatedSecrets?.has(one) && !used.includes(one),
    );
    return [...new Set(returning.map(withoutVersion))].map(
      (secret): Finding => ({ code: 'secret-returns', service: service.name, secret }),
    );
  });
}

/**
 * Finds the new ports with evidence that they should not be public. The ordinary line of a service names its other ports.
 * A port that moves to another service of the stack, or that loses addresses, is not new.
 */
function newPorts({ before, after }: Transition): Finding[] {
  const open = before.flatMap(({ ports }) => ports);
  const isNew = ({ published, target, protocol, addresses }: PortView) => {
    const same = open.filter(
      (port) =>
        port.published === published && port.target === target && port.protocol === protocol,
    );
    if (same.some((port) => port.addresses.length === 0)) return false;
    const isKnown = (address: string) =>
      isLoopbackAddress(address) || same.some((port) => port.addresses.includes(address));
    return addresses.length === 0 || !addresses.every(isKnown);
  };
  const wasRestricted = ({ published }: PortView) =>
    open.some((port) => port.published === published && port.addresses.length > 0);
  return after.flatMap((one): Finding[] => {
    // An application's image can contain a database, and publish only its site.
    const isDatabase = databaseOfView(one) !== undefined;
    const internal = routesOf(one.labels).filter((route) => !isPublic(route));
    const earlier = before.find(({ name }) => name === one.name)?.ports ?? [];
    const hadRestrictedTarget = ({ target }: PortView) => {
      const same = earlier.filter((port) => port.target === target);
      return same.length > 0 && same.every(({ addresses }) => addresses.length > 0);
    };
    const isSensitive = (port: PortView) =>
      PRIVATE_PORTS.has(port.target) ||
      (isDatabase && !WEB_PORTS.has(port.target)) ||
      internal.some((route) => route.port === port.target) ||
      wasRestricted(port) ||
      (port.addresses.length === 0 && hadRestrictedTarget(port));
    const ports = one.ports.filter((port) => isNew(port) && isSensitive(port)).map(portText);
    return ports.length === 0 ? [] : [{ code: 'port-published', service: one.name, ports }];
  });
}

/** A host name that moves to another service of the stack is not dropped. */
function droppedHosts({ before, after }: Transition): Finding[] {
  const hostsOf = ({ labels }: ServiceView) => routesOf(labels).flatMap(({ hosts }) => hosts);
  const served = new Set(after.flatMap(hostsOf));
  return before.flatMap((service): Finding[] => {
    const hosts = [...new Set(hostsOf(service))].filter((host) => !served.has(host));
    return hosts.length === 0 ? [] : [{ code: 'host-dropped', service: service.name, hosts }];
  });
}

function emptiedVariables(transition: Transition): Finding[] {
  return updatesOf(transition).flatMap(({ before, after }): Finding[] => {
    const old = variablesOf(before);
    const variables = [...variablesOf(after)].flatMap(([name, value]) =>
      value === '' && old.get(name) ? name : [],
    );
    return variables.length === 0
      ? []
      : [{ code: 'variable-emptied', service: after.name, variables }];
  });
}
