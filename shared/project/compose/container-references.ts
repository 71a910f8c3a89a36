// Compose can refer to a service of the same file by the name of its container. Tasks have other names.
import { type Change, childOf, eachOf, entriesOf, inside, type Node } from './node.ts';

/** Replaces `container:NAME` in `network_mode` and `volumes_from` with the service that has that container in Compose. */
export function withServiceReferences(file: Node, project: string | undefined): Node {
  const owners = new Map(
    entriesOf(childOf(file, 'services')).flatMap(([key, service]) => {
      const own = childOf(service, 'container_name')?.value;
      const names = own ? [String(own)] : [`${project}-${key}-1`, `${project}_${key}_1`];
      return names.map((name) => [name, key] as const);
    }),
  );
  const replacing =
    (prefix: string): Change =>
    (node) => {
      const [, name = '', mode = ''] = /^container:([^:]+)(:\w+)?$/.exec(String(node.value)) ?? [];
      const owner = owners.get(name);
      return owner === undefined ? node : { ...node, value: prefix + owner + mode };
    };
  const network = inside('network_mode', replacing('service:'));
  const volumes = inside('volumes_from', eachOf(replacing('')));
  return inside(
    'services',
    eachOf((service) => volumes(network(service))),
  )(file);
}
