import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { ORIGINAL_HEARTBEAT_LABEL } from '../../../shared/maintenance/plan.ts';
import { repeatIdempotent } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';
import type { Api } from '../../provision/io/nodes.ts';

type Spec = Readonly<{
  Labels?: Readonly<Record<string, string>> | null;
  Dispatcher: Readonly<{ HeartbeatPeriod: number }>;
}>;

const NS_PER_MS = 1e6;
/** A node is marked as down after this many periods. */
const MISSED_HEARTBEATS = 3;
const STEP_MS = 1_000;

/** Runs `work` with a heartbeat period that lets nodes be silent for `silenceMs`. */
export async function withLongHeartbeat(
  api: Api,
  silenceMs: number,
  work: () => Promise<void>,
): Promise<void> {
  await updateSpec(api, ({ Labels, Dispatcher: { HeartbeatPeriod } }) => ({
    Labels: { [ORIGINAL_HEARTBEAT_LABEL]: String(HeartbeatPeriod), ...Labels },
    // A node's last heartbeat can be one period old when its restart begins.
    Dispatcher: {
      HeartbeatPeriod: Math.max(
        HeartbeatPeriod,
        Math.ceil(silenceMs / (MISSED_HEARTBEATS - 1)) * NS_PER_MS,
      ),
    },
  }));
  try {
    await work();
  } finally {
    await restoreHeartbeat(api).catch((error: unknown) =>
      warn(`cannot restore the heartbeat period: ${messageOf(error)}. Run the command again`),
    );
  }
}

/**
 * Restores the period that an upgrade has extended, if any. The period shrinks in steps, because agents send a heartbeat
 * at each step, and the leader would otherwise mark the nodes with an old heartbeat as down.
 */
export async function restoreHeartbeat(api: Api): Promise<void> {
  const { Spec } = await repeatIdempotent(() => api.get<{ Spec: Spec }>('/swarm'));
  const originalNs = Number(Spec.Labels?.[ORIGINAL_HEARTBEAT_LABEL]);
  if (!(originalNs > 0)) return;
  const halfNs = Math.ceil(Spec.Dispatcher.HeartbeatPeriod / 2);
  for (const periodNs of [halfNs, Math.min(halfNs - 1, 3 * STEP_MS * NS_PER_MS)]) {
    await updateSpec(api, () => ({
      Dispatcher: { HeartbeatPeriod: Math.max(periodNs, originalNs) },
    }));
    await sleep(systemClock, STEP_MS);
  }
  await updateSpec(api, ({ Labels }) => {
    const { [ORIGINAL_HEARTBEAT_LABEL]: _, ...others } = Labels ?? {};
    return { Labels: others, Dispatcher: { HeartbeatPeriod: originalNs } };
  });
}

function updateSpec(api: Api, change: (spec: Spec) => Partial<Spec>): Promise<unknown> {
  return repeatIdempotent(async () => {
    const { Spec, Version } = await api.get<{ Spec: Spec; Version: { Index: number } }>('/swarm');
    return api.post(`/swarm/update?version=${Version.Index}`, { ...Spec, ...change(Spec) });
  });
}
