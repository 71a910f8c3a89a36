/** Builds the keys of assignment items. */
export const keyOf = {
  task: (id: string) => `task/${id}`,
  secret: (id: string) => `secret/${id}`,
  config: (id: string) => `config/${id}`,
  network: (id: string) => `network/${id}`,
  vip: (networkId: string, serviceId: string) => `vip/${networkId}/${serviceId}`,
  endpoint: (networkId: string, taskId: string) => `endpoint/${networkId}/${taskId}`,
  host: (nodeId: string) => `host/${nodeId}`,
  sampling: (serviceId: string) => `sampling/${serviceId}`,
  routes: (serviceId: string) => `routes/${serviceId}`,
  internalRoutes: (serviceId: string) => `routes/${serviceId}/internal`,
  certificate: (host: string) => `certificate/${host}`,
  challenge: (token: string) => `challenge/${token}`,
  volume: (volumeId: string, nodeId: string) => `volume/${volumeId}/${nodeId}`,
} as const;

export const PROXY_SETTINGS_KEY = 'proxy/settings';
/** The settings of a proxy that serves only internal routes. */
export const INTERNAL_PROXY_KEY = 'proxy/internal';

export type ParsedKey = Readonly<{ kind: string; first: string; second: string }>;

/** Parses an item key. It avoids `split`, because a full sync of a large cluster parses millions of keys. */
export function parseKey(key: string): ParsedKey {
  const afterKind = key.indexOf('/');
  const afterFirst = key.indexOf('/', afterKind + 1);
  return {
    kind: key.slice(0, afterKind),
    first: afterFirst < 0 ? key.slice(afterKind + 1) : key.slice(afterKind + 1, afterFirst),
    second: afterFirst < 0 ? '' : key.slice(afterFirst + 1),
  };
}

/** Name of the topic that holds all hosts. The topic of a network is named like the key of the network. */
export const HOSTS_TOPIC = 'hosts';

/** Returns the id of a topic's network, or an empty string for the hosts topic. */
export function networkOfTopic(topic: string): string {
  return topic === HOSTS_TOPIC ? '' : parseKey(topic).first;
}
