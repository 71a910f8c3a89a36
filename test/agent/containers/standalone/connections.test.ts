import test from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import {
  type ConnectionsDeps,
  HostConnections,
} from '../../../../agent/containers/standalone/connections.ts';
import type { HostNetworks } from '../../../../agent/network/bridge/types.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { stateOf } from '../../cluster/task/fakes.ts';

test('adopt() keeps the attachments of paused containers, and of those whose shim has not responded', async (t) => {
  const states = {
    paused: stateOf('paused'),
    unknown: { ...stateOf('running'), pid: 0 },
    exited: stateOf('exited'),
  };
  const containers = Object.entries(states).map(
    ([id, state]): Container => ({ config: containerConfig('true', { id }), state }),
  );
  const kept: string[] = [];
  const connections = new HostConnections(
    partialFake<ConnectionsDeps>({
      runtime: { list: async () => containers, get: async () => undefined },
      networks: partialFake<HostNetworks>({
        adopt: async (all) => {
          kept.push(...all.map(({ containerId }) => containerId));
        },
      }),
    }),
  );
  await connections.adopt(({ id }) => ({
    containerId: id,
    name: id,
    hostname: id,
    endpoints: [],
    ports: [],
  }));
  t.deepEqual(kept, ['paused', 'unknown']);
});
