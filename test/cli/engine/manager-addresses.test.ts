import test from 'ava';
import { type ClusterTie, withoutNode, withServer } from '../../../cli/engine/cluster-tie.ts';
import { followManagers, type Resolved } from '../../../cli/engine/manager-addresses.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';

const NEW: ClusterTie = { cluster: 'a', managerIds: [], servers: [] };
const at = (n: number, user = 'root') => `ssh://${user}@203.0.113.${n}`;
const node = (n: number, label = at(n), ID = `n${n}`, State = 'ready') =>
  ({
    ID,
    Spec: { Labels: label ? { [SSH_ADDRESS_LABEL]: label } : {} },
    Status: { State, Addr: `203.0.113.${n}` },
  }) as NodeJson;

/** The first address reaches the first node. */
function follow(
  { managers, tie = NEW }: { managers: readonly string[]; tie?: ClusterTie | undefined },
  nodes: readonly NodeJson[],
  resolved: Record<string, Resolved> = {},
) {
  const [url = ''] = managers;
  const seen = new Map([[url, { cluster: 'a', nodeId: nodes[0]?.ID ?? '', managerIds: [] }]]);
  const survey = { url, nodes, seen, resolved: new Map(Object.entries(resolved)) };
  return followManagers({ managers, tie }, survey);
}

for (const [title, used, first, second, expected] of [
  ['its label', at(1), at(1), 'ssh://admin@h2.example:2222', 'ssh://admin@h2.example:2222'],
  ['the personal account of the user', at(1, 'ann'), at(1), at(2), at(2, 'ann')],
  ['its advertised address', `${at(1)}:2222/a.sock`, '', '', `${at(2)}:2222/a.sock`],
  ['its advertised address instead of an alias', at(1), 'ssh://one', 'ssh://two', at(2)],
  ['no text from an invalid label', at(1), at(1), 'ssh://-oProxyCommand=a.b', at(2)],
  [
    'the port of the token API',
    'https://h1.example:2378',
    at(1),
    at(2),
    'https://203.0.113.2:2378',
  ],
  ['no address that may be private', 'ssh://root@198.51.100.1', '', '', undefined],
  ['no address in a local context', 'unix:///a.sock', at(1), at(2), undefined],
] as const) {
  test(`followManagers() gives a new manager ${title}`, (t) => {
    const { managers, unlisted } = follow({ managers: [used] }, [node(1, first), node(2, second)]);
    t.deepEqual(managers, expected ? [used, expected] : [used]);
    t.is(unlisted.length, expected ? 0 : 1);
  });
}

test("followManagers() recognizes the user's aliases, and removes them with their managers", (t) => {
  const managers = ['ssh://one', 'ssh://two', 'ssh://unknown'];
  const learned = follow({ managers }, [node(1), node(2)], {
    'ssh://two': { hosts: ['203.0.113.2'] },
  });
  t.deepEqual(learned.managers, managers);
  t.deepEqual(follow(learned, [node(1)]).managers, ['ssh://one', 'ssh://unknown']);
  t.deepEqual(follow(learned, [node(1), node(2, '', 'new')]).managers, managers);
});

test('followManagers() does not add a manager again that the user has left out', (t) => {
  const { tie } = follow({ managers: [at(1)] }, [node(1), node(2)]);
  const { managers } = follow({ managers: [at(1)], tie }, [node(1), node(2), node(3)]);
  t.deepEqual(managers, [at(1), at(3)]);
});

test('the removal of the old node of a reinstalled server keeps its address', (t) => {
  const before = follow({ managers: [at(1)] }, [node(1), node(2)]);
  const nodes = [node(1), node(2, at(2), 'n2', 'down'), node(2, at(2), 'new')];
  for (const start of [before, { managers: [at(1)] }, { managers: [at(1), at(2)] }]) {
    const state = follow(start, nodes);
    t.deepEqual(withoutNode(state, 'n2', []).managers, [at(1), at(2)]);
    t.deepEqual(withoutNode(state, 'new', []).managers, [at(1)]);
  }
});

test("withServer() records the user's own address of a manager or a worker", (t) => {
  const state = follow({ managers: [at(1)] }, [node(1), node(2)]);
  const server = (address: string, nodeId: string) => ({ address, nodeId, advertised: '' });
  t.deepEqual(withServer(state, server('ssh://two', 'n2'), true).managers, [at(1), 'ssh://two']);
  t.deepEqual(withServer(state, server(at(2), 'new'), false).managers, [at(1)]);
  const added = withServer(state, server('ssh://three', 'n3'), false);
  t.deepEqual(added.managers, state.managers);
  t.is(follow(added, [node(1), node(2), node(3)]).managers[2], 'ssh://three');
});
