import type { NetworkView } from '../../../../agent/network/model/types.ts';
import { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { Endpoint, Host, ServiceVip } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LOOPBACK_ADDRESS, portNameFor } from '../../../../shared/model/network/port-address.ts';

/** A compact JSON form of a network view. */
export type PlainView = {
  revision: number;
  networks: {
    id: string;
    name: string;
    vni: number;
    subnet: string;
    subnet6?: string;
    addedSubnets?: string[];
    internal?: boolean;
    ingress?: boolean;
    options?: Record<string, string>;
  }[];
  hosts: {
    id: string;
    address: string;
    mtu?: number;
    key?: string;
    isDown?: boolean;
    isGivenUp?: boolean;
  }[];
  services: {
    id: string;
    name: string;
    network: string;
    vip?: string;
    vip6?: string;
    aliases?: string[];
    stack?: string | undefined;
    reservedNames?: string[];
    hold?: boolean;
    allowFrom?: string[];
    httpPorts?: number[];
    ports?: [published: number, target: number, protocol: string][];
    /** Ports that are published only on 127.0.0.1. */
    loopbackPorts?: [published: number, target: number, protocol: string][];
    tasks: {
      id: string;
      node: string;
      address: string;
      address6?: string;
      ready?: boolean;
      starting?: boolean;
      name?: string;
      hostNames?: string[];
    }[];
  }[];
};

export function indexView(plain: PlainView, nodeId: string): ViewIndex {
  const index = new ViewIndex();
  index.replace(decodeView(plain, nodeId));
  index.commit();
  return index;
}

export function decodeView(plain: PlainView, nodeId: string): NetworkView {
  const networks = plain.networks.map((network) =>
    Network.fromPartial({
      id: network.id,
      vni: network.vni,
      ipam: [network.subnet, network.subnet6, ...(network.addedSubnets ?? [])].flatMap((subnet) =>
        subnet ? [{ subnet }] : [],
      ),
      spec: {
        name: network.name,
        driver: 'overlay',
        internal: network.internal ?? false,
        ingress: network.ingress ?? false,
        driverOptions: network.options ?? {},
      },
    }),
  );
  const vips = plain.services.map((service) =>
    ServiceVip.fromPartial({
      networkId: service.network,
      serviceId: service.id,
      serviceName: service.name,
      address: service.vip ?? '',
      address6: service.vip6,
      aliases: service.aliases ?? [],
      stack: service.stack,
      reservedNames: service.reservedNames && { names: service.reservedNames },
      hold: service.hold ?? false,
      allowFrom: service.allowFrom && { services: service.allowFrom },
      http: service.httpPorts && { ports: service.httpPorts },
      loopback: service.loopbackPorts && {
        ports: service.loopbackPorts.map(([publishedPort, targetPort, protocol]) => ({
          name: portNameFor([LOOPBACK_ADDRESS]),
          publishedPort,
          targetPort,
          protocol,
        })),
      },
      ports: (service.ports ?? []).map(([publishedPort, targetPort, protocol]) => ({
        publishedPort,
        targetPort,
        protocol,
        publishMode: 'ingress',
      })),
    }),
  );
  const endpoints = plain.services.flatMap((service) =>
    service.tasks.map((task, index) =>
      Endpoint.fromPartial({
        networkId: service.network,
        taskId: task.id,
        serviceId: service.id,
        nodeId: task.node,
        address: task.address,
        address6: task.address6,
        name: task.name ?? `${service.name}.${index + 1}.${task.id}`,
        ready: task.ready ?? true,
        starting: task.starting,
        hostNames: task.hostNames ?? [],
      }),
    ),
  );
  const hosts = plain.hosts.map((host) =>
    Host.fromPartial({
      nodeId: host.id,
      hostname: host.id,
      dataPathAddress: host.address,
      overlayMtu: host.mtu ?? 1450,
      wireguardKey: host.key,
      isDown: host.isDown,
      isGivenUp: host.isGivenUp,
    }),
  );
  return {
    revision: plain.revision,
    nodeId,
    dataPathPort: 4789,
    networks: new Map(networks.map((network) => [network.id, network])),
    vips: new Map(vips.map((vip) => [`${vip.networkId}/${vip.serviceId}`, vip])),
    endpoints: new Map(endpoints.map((e) => [`${e.networkId}/${e.taskId}`, e])),
    hosts: new Map(hosts.map((host) => [host.nodeId, host])),
  };
}
