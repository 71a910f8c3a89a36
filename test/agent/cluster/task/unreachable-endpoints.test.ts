import test from 'ava';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import { UnreachableEndpoints } from '../../../../agent/cluster/task/unreachable-endpoints.ts';
import {
  type AssignmentChange,
  Assignments,
  Endpoint,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';

function endpoint(nodeId: string, ready = true): AssignmentChange {
  const value = Endpoint.fromPartial({ nodeId, taskId: nodeId, ready });
  return { key: `endpoint/net/${nodeId}`, item: { item: { $case: 'endpoint', value } } };
}

/** Returns a node that has one endpoint of each of the nodes a, b, c and d. */
function nodeOf(nodeId: string) {
  const [set, filter] = [new AssignmentSet(), new UnreachableEndpoints(nodeId)];
  const receive = (changes: AssignmentChange[], complete = false) =>
    set.apply(filter.filter({ ...Assignments.fromPartial({ complete }), changes }));
  receive(
    [...'abcd'].map((id) => endpoint(id)),
    true,
  );
  return {
    receive,
    setNodes: (...ids: string[]) => receive(filter.setNodes(ids, set.items())),
    ready: () =>
      [...set.view(nodeId, 0).endpoints.values()]
        .flatMap((each) => (each.ready ? each.nodeId : []))
        .join(''),
  };
}

for (const [nodeId, ready] of [
  ['a', 'ab'],
  ['c', 'cd'],
] as const) {
  test(`while c and d are unreachable, node ${nodeId} uses the endpoints of ${ready}`, (t) => {
    const node = nodeOf(nodeId);
    node.setNodes('c', 'd');
    t.is(node.ready(), ready);
    node.receive(
      [...'abcd'].map((id) => endpoint(id)),
      true,
    );
    t.is(node.ready(), ready);
    node.setNodes();
    t.is(node.ready(), 'abcd');
  });
}

test('an endpoint that changes while its node is unreachable returns in its latest state', (t) => {
  const node = nodeOf('a');
  node.receive([endpoint('b', false)]);
  node.setNodes('b', 'c', 'd');
  node.receive([endpoint('b'), endpoint('c', false), { key: 'endpoint/net/d', item: undefined }]);
  t.is(node.ready(), 'a');
  node.setNodes();
  t.is(node.ready(), 'ab');
});
