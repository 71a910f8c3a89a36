import test from 'ava';
import { networkFindings } from '../../../agent/api/doctor/network-findings.ts';
import type { MeshPeerStatus } from '../../../agent/network/model/mesh.ts';
import { healthProblem, NO_PEERS } from '../../../cli/provision/health.ts';

const UP: MeshPeerStatus = {
  hostname: 'h1',
  endpoint: '203.0.113.1',
  state: 'up',
  relay: undefined,
  handshakeAgeMs: 1_000,
  mtu: 1420,
};

function findings(mesh: readonly MeshPeerStatus[]) {
  const empty = {
    forwarding: [],
    dnsServers: [],
    hosts: [],
    networks: [],
    paths: [],
  };
  return networkFindings({ ...empty, overlayMtu: 1370, mesh }).map(({ check, level }) => ({
    Check: check,
    Level: level,
    Text: '',
    Remedy: '',
  }));
}

for (const [title, peers, isHealthy] of [
  ['a direct and a relayed path', [UP, { ...UP, relay: 'h2' }], true],
  ['a path with a small MTU', [{ ...UP, mtu: 1200 }], true],
  ['a peer that is down', [UP, { ...UP, state: 'node-down' }], true],
  ['an unknown path', [UP, { ...UP, state: 'unknown', handshakeAgeMs: undefined }], false],
  ['a blocked path', [{ ...UP, state: 'down' }], false],
  ['a mesh that has not started', [], false],
] as const) {
  test(`healthProblem() ${isHealthy ? 'accepts' : 'rejects'} ${title}`, (t) => {
    t.is(healthProblem(findings(peers), { ...NO_PEERS, hasMesh: true }) === undefined, isHealthy);
  });
}

test('healthProblem() needs no paths on a node without mesh peers', (t) => {
  t.is(healthProblem([], NO_PEERS), undefined);
});

test("healthProblem() rejects a problem of the node, but not of a service's data", (t) => {
  const problemIn = (Check: string) => [{ Check, Level: 'problem', Text: '', Remedy: '' }];
  t.is(healthProblem(problemIn('data'), NO_PEERS), undefined);
  t.is(healthProblem(problemIn('disk'), NO_PEERS), 'shoal doctor found a problem');
});

test('healthProblem() accepts an unreachable manager only if the leader cannot reach it either', (t) => {
  const Text = '10.0.0.2:2377 is unreachable: timed out';
  const found = ['managers', 'quorum'].map((Check) => ({
    Check,
    Level: 'problem',
    Text,
    Remedy: '',
    Address: '10.0.0.2:2377',
  }));
  t.is(healthProblem(found, { ...NO_PEERS, downAddresses: ['10.0.0.2:2377'] }), undefined);
  t.truthy(healthProblem(found, { ...NO_PEERS, downAddresses: ['10.0.0.3:2377'] }));
});

test('healthProblem() accepts a missing overlay path only to a node that is down', (t) => {
  const found = [{ Check: 'overlay', Level: 'problem', Text: '', Remedy: '', Address: '10.0.0.2' }];
  t.is(healthProblem(found, { ...NO_PEERS, downAddresses: ['10.0.0.2'] }), undefined);
  t.truthy(healthProblem(found, NO_PEERS));
});
