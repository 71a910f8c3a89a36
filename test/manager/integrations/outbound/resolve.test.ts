import test from 'ava';
import {
  type Resolution,
  resolveAddress,
  type ServiceLookup,
} from '../../../../manager/integrations/outbound/resolve.ts';
import { type PortConfig, Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

type Ports = Partial<PortConfig>[];

/**
 * Returns a service. In a stack, its name is `STACK_name`. The published port defaults to 30000 plus the target port.
 */
function service(name: string, stack: string, ports: Ports): Service {
  return Service.fromPartial({
    id: `id-${name}`,
    spec: { name, labels: stack === '' ? {} : { 'com.docker.stack.namespace': stack } },
    endpoint: {
      ports: ports.map((port) => ({
        protocol: 'tcp',
        publishMode: 'ingress',
        publishedPort: 30_000 + (port.targetPort ?? 0),
        ...port,
      })),
    },
  });
}

function lookup(services: readonly Service[]): ServiceLookup {
  return {
    byId: (id) => services.find((one) => one.id === id),
    byName: (name) => services.find((one) => one.spec?.name === name),
    all: () => services,
  };
}

const worker = service('shop_worker', 'shop', []);
const lonely = service('lonely', '', []);
const redis = { targetPort: 6379 };

type Row = Readonly<{
  title: string;
  services: readonly Service[];
  askedBy?: Service;
  host?: string;
  port?: number;
  expected: Resolution | RegExp;
}>;
const plain: Resolution = { kind: 'host' };
const published = (name: string, port = 36_379): Resolution => ({
  kind: 'published',
  port,
  service: name,
});

const ROWS: readonly Row[] = [
  { title: 'a name that matches no service is a host name', services: [], expected: plain },
  {
    title: 'a service that publishes the port is found by its full name',
    services: [service('redis', '', [redis])],
    expected: published('redis'),
  },
  {
    title: 'a service in the same stack is found without the stack prefix',
    services: [service('shop_redis', 'shop', [redis])],
    expected: published('shop_redis'),
  },
  {
    title: 'the same stack takes precedence over a full-name match and other stacks',
    services: [
      service('redis', '', [{ ...redis, publishedPort: 1 }]),
      service('blog_redis', 'blog', [{ ...redis, publishedPort: 2 }]),
      service('shop_redis', 'shop', [redis]),
    ],
    expected: published('shop_redis'),
  },
  {
    title: 'a service without a stack finds the name in the only stack that has it',
    services: [service('shop_redis', 'shop', [redis])],
    askedBy: lonely,
    expected: published('shop_redis'),
  },
  {
    title: 'when two stacks have the name, the service that publishes the port is chosen',
    services: [service('shop_redis', 'shop', []), service('blog_redis', 'blog', [redis])],
    askedBy: lonely,
    expected: published('blog_redis'),
  },
  {
    title: 'a name is ambiguous when two stacks publish the port',
    services: [service('shop_redis', 'shop', [redis]), service('blog_redis', 'blog', [redis])],
    askedBy: lonely,
    expected: /both shop_redis and blog_redis publish port 6379/,
  },
  {
    title: 'a service in a stack finds a service outside the stack by name',
    services: [service('shop_redis', '', [redis])],
    expected: published('shop_redis'),
  },
  {
    title: 'an underscore in a name does not imply a stack prefix',
    services: [service('big_redis', '', [redis])],
    askedBy: lonely,
    expected: plain,
  },
  {
    title: 'a service that does not publish the port is reported as unreachable',
    services: [service('shop_redis', 'shop', [])],
    expected: /shop_redis does not publish port 6379 in ingress mode/,
  },
  {
    title: 'a different target port does not match, even if it is published as the requested port',
    services: [service('shop_redis', 'shop', [{ targetPort: 1, publishedPort: 6379 }])],
    expected: /does not publish/,
  },
  {
    title: 'host-mode ports do not match, because only some hosts have them',
    services: [service('shop_redis', 'shop', [{ ...redis, publishMode: 'host' }])],
    expected: /does not publish/,
  },
  {
    title: 'a UDP port does not match',
    services: [service('shop_redis', 'shop', [{ ...redis, protocol: 'udp' }])],
    expected: /does not publish/,
  },
  {
    title: 'a port that is not allocated yet does not match',
    services: [service('shop_redis', 'shop', [{ ...redis, publishedPort: 0 }])],
    expected: /does not publish/,
  },
  {
    title: 'a name with a dot is a host name, regardless of service names',
    services: [service('redis.local', '', [redis])],
    host: 'redis.local',
    expected: plain,
  },
  {
    title: 'an IP address is a host',
    services: [],
    host: '10.0.0.5',
    expected: plain,
  },
];

for (const { title, services, askedBy = worker, host = 'redis', port = 6379, expected } of ROWS) {
  test(title, (t) => {
    const all = lookup([worker, lonely, ...services]);
    const resolution = resolveAddress(all, askedBy.id, { host, port });
    if (expected instanceof RegExp) {
      t.is(resolution.kind, 'host');
      t.regex(resolution.kind === 'host' ? (resolution.hint ?? '') : '', expected);
    } else {
      t.deepEqual(resolution, expected);
    }
  });
}

test('dotted names and IP addresses are not resolved as services', (t) => {
  const none = partialFake<ServiceLookup>({});
  for (const host of ['10.0.0.5', '::1', 'redis.example.com']) {
    t.deepEqual(resolveAddress(none, 'x', { host, port: 1 }), { kind: 'host' });
  }
});
