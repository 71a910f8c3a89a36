import test from 'ava';
import { resourcesOf } from '../../../../agent/cluster/load-metrics/container-files.ts';

const NET = `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:     100       1    0    0    0     0          0         0      100       1    0    0    0     0       0          0
  eth0:    1048      12    0    0    0     0          0         0      952      11    0    0    0     0       0          0
`;

const snmp = (accepted: number, established: number) => `Ip: Forwarding DefaultTTL
Ip: 1 64
Tcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab InSegs
Tcp: 1 200 120000 -1 116 ${accepted} 0 1 ${established} 27018
Udp: InDatagrams
Udp: 0
`;

test('the outbound connections of a task that accepts none do not count as open', (t) => {
  t.is(resourcesOf(2, { snmp: snmp(0, 2) }).openConnections, 0);
});

test('container metrics are read from cgroup v1 files', (t) => {
  t.deepEqual(
    resourcesOf(1, {
      cpu: '2500000000\n',
      memory: '10485760\n',
      memoryStat:
        'cache 4096\nrss 8192\ninactive_file 1000\nactive_file 5\ntotal_cache 4096\ntotal_inactive_file 485760\ntotal_active_file 5\n',
      pids: '7\n',
      network: NET,
      snmp: snmp(40, 3),
    }),
    {
      cpuNs: 2_500_000_000,
      memoryBytes: 10_000_000,
      sizeBytes: undefined,
      networkBytes: 2_000,
      pids: 7,
      openConnections: 3,
    },
  );
});

test('container metrics are read from cgroup v2 files', (t) => {
  t.deepEqual(
    resourcesOf(2, {
      cpu: 'usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\nnr_periods 0\n',
      memory: '10485760\n',
      memoryStat: 'anon 8192\nfile 4096\nkernel 10\ninactive_anon 0\ninactive_file 485760\n',
      pids: '7\n',
      network: NET,
      snmp: snmp(40, 3),
    }),
    {
      cpuNs: 2_500_000_000,
      memoryBytes: 10_000_000,
      sizeBytes: 8192,
      networkBytes: 2_000,
      pids: 7,
      openConnections: 3,
    },
  );
});

for (const version of [1, 2] as const) {
  test(`cgroup v${version}: a missing or invalid value is absent rather than 0`, (t) => {
    const nothing = {
      cpuNs: undefined,
      memoryBytes: undefined,
      sizeBytes: undefined,
      networkBytes: undefined,
      pids: undefined,
      openConnections: undefined,
    };
    t.deepEqual(resourcesOf(version, {}), nothing);
    t.deepEqual(
      resourcesOf(version, {
        cpu: '',
        memory: 'x',
        memoryStat: '',
        pids: 'max\n',
        network: '',
        snmp: 'Tcp: x\nTcp: 1\n',
      }),
      nothing,
    );
    t.is(resourcesOf(version, { memory: '4096\n' }).memoryBytes, undefined, 'half of it is not it');
  });

  test(`cgroup v${version}: inconsistent files give 0 rather than a negative value`, (t) => {
    const memoryStat = 'total_inactive_file 9\ninactive_file 9\n';
    t.is(resourcesOf(version, { memory: '4\n', memoryStat }).memoryBytes, 0);
  });
}
