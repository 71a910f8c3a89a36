import test from 'ava';
import {
  attachedTask,
  hasOnlyNodeLocalNetworks,
  nodeLocalAttachment,
} from '../../../../agent/cluster/task/attach.ts';
import type { ContainerEndpoint } from '../../../../agent/containers/runtime/types.ts';
import { taskNamespace } from '../../../../agent/network/model/names.ts';
import { SERVICE_NAME_LABEL, TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { containerConfig, containerEndpoint } from '../../../support/container-config.ts';

const OVERLAY = { networkId: 'app', address: '10.0.1.5/24', address6: 'fd00::5/64' };
const BRIDGE = { networkId: 'bridge', address: '172.26.0.2/32' };
/** A node-local network that is defined in the cluster, so its id has the cluster's format. */
const LAN_ID = 'lan'.padEnd(25, '0');
const LAN = { networkId: LAN_ID, address: '10.8.0.16/24', endpointId: 'e1', aliases: ['www'] };

const containerOn = (...endpoints: Partial<ContainerEndpoint>[]) =>
  containerConfig('true', {
    labels: { [TASK_ID_LABEL]: 'task', [SERVICE_NAME_LABEL]: 'web' },
    network: { mode: 'netns', path: '', endpoints: endpoints.map(containerEndpoint) },
    ports: [{ protocol: 'udp', target: 53, published: 5353 }],
  });

test('the data plane and the host networks each adopt their own attachments of a container', (t) => {
  const config = containerOn(OVERLAY, BRIDGE, LAN);
  t.false(hasOnlyNodeLocalNetworks(config));
  t.like(attachedTask('task', config), { attachments: [OVERLAY], isBridged: true });
  t.like(nodeLocalAttachment(config), {
    sharedNamespace: taskNamespace('task'),
    endpoints: [
      { network: LAN_ID, address: '10.8.0.16', aliases: ['web', 'www'], interfaceName: 'eth2' },
    ],
  });
  t.deepEqual(nodeLocalAttachment(config)?.ports, []);
  t.is(nodeLocalAttachment(containerOn(OVERLAY)), undefined);
});

test('the host networks own the namespace and ports of a task with only node-local networks', (t) => {
  t.true(hasOnlyNodeLocalNetworks(containerOn(LAN)));
  t.like(nodeLocalAttachment(containerOn(LAN)), {
    sharedNamespace: undefined,
    ports: [{ protocol: 'udp', target: 53, first: 5353, last: 5353 }],
  });
});

test('interfaces that the service names keep their names after adoption', (t) => {
  const config = containerOn(
    { ...OVERLAY, interfaceName: 'app' },
    { ...LAN, interfaceName: 'eth0' },
  );
  t.like(attachedTask('task', config), { interfaceNames: { app: 'app' } });
  t.like(nodeLocalAttachment(config), { endpoints: [{ interfaceName: 'eth0' }] });
});

test('a port on a node-local network keeps its host address after adoption', (t) => {
  const ports = [{ protocol: 'tcp', target: 80, published: 80, hostAddress: '127.0.0.2' }];
  t.like(nodeLocalAttachment({ ...containerOn(LAN), ports }), {
    ports: [{ hostAddress: '127.0.0.2' }],
  });
});
