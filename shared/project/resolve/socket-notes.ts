import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { SINGLE_NODE_KEY, singleNodeOf } from '../compose/single-node.ts';
import { mountsOf } from './bind-records.ts';

const DOCKER_SOCKET = /^\/+(var\/)?run\/docker\.sock$/;

/**
 * Warns about the services that would miss containers on other nodes. A global service has a task on every node, and
 * is not listed.
 */
export function socketNotes(services: readonly ServiceSpecJson[]): string[] {
  return services
    .filter(
      (spec) => singleNodeOf(spec) === undefined && !spec.Mode?.Global && !spec.Mode?.GlobalJob,
    )
    .filter((spec) =>
      mountsOf(spec).some(({ Type, Source = '' }) => Type === 'bind' && DOCKER_SOCKET.test(Source)),
    )
    .map(
      ({ Name }) =>
        `${Name} mounts Docker's socket, which shows only the containers of one node: to keep the whole stack on that node, add "${SINGLE_NODE_KEY}: true" at the top level of the file`,
    );
}
