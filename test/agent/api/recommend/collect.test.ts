import test from 'ava';
import type { Call, Reply } from '../../../../agent/api/http/http.ts';
import { collectUsage } from '../../../../agent/api/recommend/collect.ts';
import { recommendationJson } from '../../../../agent/api/recommend/report.ts';
import { UsageHistory } from '../../../../agent/containers/usage/history.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { UsageNode } from '../../../../shared/gen/shoal/v1/advice.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { usageProfile } from '../../../support/usage.ts';

const PROFILES = { web: usageProfile([{}, {}, {}]) };

async function response(status: number, body: string): Promise<Reply> {
  async function* chunks() {
    yield Buffer.from(body);
  }
  return { kind: 'stream', status, contentType: 'application/json', chunks: chunks() };
}

const NODES: Record<string, () => Promise<Reply>> = {
  good: () => response(200, JSON.stringify(PROFILES)),
  failing: () => response(500, '{"message":"failed"}'),
  silent: () => new Promise(() => undefined),
  malformed: () => response(200, '{"web":{"cpu":[]}}'),
  unrelated: () => Promise.reject(new Error('down')),
};

test('silent and faulty nodes are named, and their OOM kills come from the task history', async (t) => {
  const clock = new ManualClock();
  const call = {
    caller: SOCKET_CALLER,
    method: 'GET',
    api: 48,
    signal: new AbortController().signal,
  };
  const names = ['own', ...Object.keys(NODES)];
  const collecting = collectUsage(
    {
      usage: {
        history: (query) => new UsageHistory().read(query, false),
        current: () => [],
        profiles: () => PROFILES,
      },
      hosts: { send: ({ nodeId }) => NODES[nodeId]?.() ?? response(500, '') },
      nodeId: () => 'own',
      clock,
    },
    call as Call,
    names.map((nodeId) => UsageNode.fromPartial({ nodeId, nodeName: nodeId })),
    ['web'],
  );
  await clock.advance(5_000);
  const oomKills = ['good', 'failing'].map((nodeId) => ({
    nodeId,
    kills: 2,
    limitBytes: 400 * MIB,
  }));
  const nodes = { serviceId: 'web', nodeIds: names.slice(0, -1), skippedNodes: 0, oomKills };
  const shown = recommendationJson({ id: 'web', spec: undefined }, nodes, await collecting);
  t.like(shown, {
    Evidence: { Samples: 6, OOMKills: 2 },
    Recommended: { Limits: { MemoryBytes: 608 * MIB } },
    Nodes: { Reporting: 2 },
  });
  t.deepEqual(
    shown.Nodes.Missing.map(({ Hostname, Reason }) => `${Hostname}: ${Reason}`),
    [
      'failing: the node responded with status 500',
      'silent: no response within 5 s',
      "malformed: the node's response is malformed",
    ],
  );
});
