// Helpers for tests of the account of expected memory use.
import type { ExecutionContext } from 'ava';
import { Account } from '../../manager/scheduling/scheduler/account.ts';
import { runScheduler } from '../../manager/scheduling/scheduler/runner.ts';
import { scaleDecisionAction } from '../../manager/store/tables.ts';
import { MIB } from '../../shared/docker/units.ts';
import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../shared/log.ts';
import { FEATURES } from '../../shared/version-gates/table.ts';
import { nodeFixture } from './objects.ts';
import type { StoreFixture } from './store.ts';

/** Returns the action that stores the learned size of a service's tasks. */
export function sizeAction(serviceId: string, bytes: number, settledBytes?: number): StoreAction {
  const size = { typicalBytes: bytes, peakBytes: bytes, settledBytes, observedMs: 0, atMs: 0 };
  return scaleDecisionAction({
    serviceId,
    serviceName: '',
    size,
    record: undefined,
    memory: undefined,
  });
}

/** Returns a ready node with `mebibytes` of memory, whose hostname is its id. */
export function sizedNode(
  id: string,
  mebibytes: number,
  { labels = {}, setAsideBytes = 0, isLow = false } = {},
): Node {
  const resources = { nanoCpus: 4e9, memoryBytes: mebibytes * MIB };
  const description = {
    hostname: id,
    features: [...FEATURES],
    resources,
    memory: { setAsideBytes, isLow },
  };
  return nodeFixture({ id, spec: { labels }, description });
}

/** Runs the scheduler until the test ends, and returns its account. */
export function startScheduler(
  t: Pick<ExecutionContext, 'teardown'>,
  fixture: StoreFixture,
): Account {
  const [account, stop] = [new Account(), new AbortController()];
  const ended = runScheduler({ ...fixture, log: silentLog, account }, stop.signal);
  t.teardown(async () => {
    stop.abort();
    await ended;
  });
  return account;
}
