import { sleep } from '../../../../shared/clock.ts';
import {
  DispatcherService,
  type InboundCheck,
  type InboundResult,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { clusterCredentials, openChannel, unary } from '../../../../shared/rpc/io/client.ts';
import { countProbes } from '../../../network/kernel/io/count-probes.ts';

/** Longer than a manager's timeout for connecting back. */
const DEADLINE_MS = 8_000;
const MAX_MANAGERS = 2;
const MAX_PROBING_MANAGERS = 3;
/** The first manager's probes usually arrive within this time, which saves the connections to the others. */
const OTHER_MANAGERS_DELAY_MS = 250;

/**
 * Asks the managers in turn to connect to this node. The only manager of a cluster counts as reachable, because no
 * check could ever clear an earlier failure.
 */
export async function checkInbound(
  managers: readonly string[],
  identity: IdentitySource,
  own: InboundCheck,
  signal: AbortSignal,
): Promise<boolean> {
  if (managers.length === 0) return true;
  let failure: unknown;
  for (const target of managers.slice(0, MAX_MANAGERS)) {
    try {
      return (await ask(target, identity, own, signal)).reachable;
    } catch (error) {
      signal.throwIfAborted();
      failure = error;
    }
  }
  throw failure;
}

/**
 * Asks the managers to send probes to this node's data path port, and reports whether any probe arrived. Resolves to
 * undefined if no manager sent probes to that port.
 */
export async function checkOverlay(
  managers: readonly string[],
  identity: IdentitySource,
  { address, port }: InboundCheck,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  let isProbed = false;
  const counted = new AbortController();
  const until = AbortSignal.any([signal, counted.signal]);
  const arrived = await countProbes(port, async () => {
    const request = { address, port, probeOverlay: true };
    const results = await Promise.allSettled(
      managers.slice(0, MAX_PROBING_MANAGERS).map(async (target, index) => {
        if (index > 0) await sleep(systemClock, OTHER_MANAGERS_DELAY_MS, until);
        return ask(target, identity, request, signal);
      }),
    );
    isProbed = results.some(
      (each) => each.status === 'fulfilled' && each.value.probedPort === port,
    );
  }).finally(() => counted.abort());
  return arrived > 0 || (isProbed ? false : undefined);
}

async function ask(
  target: string,
  identity: IdentitySource,
  request: InboundCheck,
  signal: AbortSignal,
): Promise<InboundResult> {
  const channel = openChannel(target, clusterCredentials(identity), {
    'grpc.use_local_subchannel_pool': 1,
  });
  try {
    const options = { signal, deadlineMs: DEADLINE_MS };
    return await unary(channel, DispatcherService.checkInbound, request, options);
  } finally {
    channel.close();
  }
}
