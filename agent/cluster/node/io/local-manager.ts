import { type Clock, sleep } from '../../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import {
  ControlService,
  GetRequest,
  ListRequest,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PeerService } from '../../../../shared/gen/shoal/v1/peer.ts';
import { acceptsConnections } from '../../../../shared/io/unix-socket.ts';
import type { Log } from '../../../../shared/log.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { formatUnlockKey } from '../../../../shared/pki/unlock-key.ts';
import type { ManagerMode, ManagerStart } from '../../../../shared/process/manager-start.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  serverStream,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { cpuDemandMs } from '../../../host/process/io/cpu-demand.ts';
import { Supervisor } from '../../../host/process/io/supervisor.ts';
import type { LocalManager } from '../cluster-member.ts';

const STOP_GRACE_MS = 5_000;
const CALL_TIMEOUT_MS = 5_000;
const RETRY_MS = 500;

/**
 * Returns this host's supervised manager process. Only the first start uses `mode`. After a restart, the process runs
 * as an existing member of the cluster.
 */
export function localManager(options: {
  argv: readonly [string, ...string[]];
  pidFile: string;
  start: Omit<ManagerStart, 'mode' | 'unlockKey'>;
  mode: ManagerMode;
  identity: IdentitySource;
  /** Returns the key that decrypts the Raft log if autolock is on. Called at each start of the process. */
  unlockKey(): Uint8Array | undefined;
  /** Returns the managers to join through while the Raft log is empty. */
  remotes(): readonly string[];
  clock: Clock;
  log: Log;
}): LocalManager {
  const { start, mode, identity, clock, log } = options;
  const channel = openChannel(`unix://${start.socketPath}`, localCredentials());
  const started = Promise.withResolvers<void>();
  const supervisor = new Supervisor(
    {
      name: 'shoal-manager',
      argv: options.argv,
      pidFile: options.pidFile,
      input: async (starts) => {
        await started.promise;
        const later: ManagerMode = { kind: 'run', remotes: options.remotes() };
        const key = options.unlockKey();
        const message: ManagerStart = {
          ...start,
          ...(key === undefined ? {} : { unlockKey: formatUnlockKey(key) }),
          mode: starts === 0 ? mode : later,
        };
        return JSON.stringify(message);
      },
    },
    clock,
    log,
  );
  return {
    preload: () => supervisor.start(),
    start() {
      started.resolve();
      supervisor.start();
    },
    isListening: () => acceptsConnections(start.socketPath),
    ended: () => supervisor.lastExit,
    demandMs: () => cpuDemandMs(supervisor.pid),
    async stop() {
      await supervisor.stop(STOP_GRACE_MS);
      channel.close();
    },
    async release() {
      await supervisor.release();
      channel.close();
    },
    async *followUnlockKey(signal) {
      // A failed connection would make the channel back off, which delays all other calls.
      if (!(await acceptsConnections(start.socketPath)))
        throw new ShoalError('unavailable', 'the manager does not accept connections yet');
      yield* serverStream(channel, ControlService.followUnlockKey, {}, { signal });
    },
    clusterInfo: (signal) =>
      unary(channel, ControlService.getCluster, {}, { signal, deadlineMs: CALL_TIMEOUT_MS }),
    async quorum(signal) {
      const request = ListRequest.fromPartial({ kind: 'node', roles: [NodeRole.MANAGER] });
      const options = { signal, deadlineMs: CALL_TIMEOUT_MS };
      let [reachable, unreachable, isDemoted] = [0, 0, true];
      for await (const { objects } of serverStream(
        channel,
        ControlService.list,
        request,
        options,
      )) {
        for (const { kind } of objects) {
          if (kind?.$case !== 'node') continue;
          const { id, spec, managerStatus } = kind.value;
          if (id === start.nodeId) isDemoted = spec?.role !== NodeRole.MANAGER;
          if (managerStatus?.reachable) reachable++;
          else if (managerStatus !== undefined) unreachable++;
        }
      }
      return { reachable, unreachable, isDemoted };
    },
    async isVoter(signal) {
      const request = GetRequest.fromPartial({ kind: 'node', id: start.nodeId });
      const options = { signal, deadlineMs: CALL_TIMEOUT_MS };
      const { kind } = (await unary(channel, ControlService.get, request, options)).object ?? {};
      return kind?.$case === 'node' && kind.value.managerStatus?.reachable === true;
    },
    backup: (signal) => serverStream(channel, ControlService.backup, {}, { signal }),
    async resign(signal) {
      // Stop supervising first. A removed member exits, and it would rejoin if it were restarted.
      await supervisor.release();
      const request = { nodeId: start.nodeId };
      // The local manager may be starting or stopping, so also try the other managers. Any manager forwards the request
      // to the leader.
      for (let last: unknown; ; ) {
        for (const target of ['', ...options.remotes()]) {
          const other =
            target === '' ? undefined : openChannel(target, clusterCredentials(identity));
          try {
            const limits = { signal, deadlineMs: CALL_TIMEOUT_MS };
            await unary(other ?? channel, PeerService.leaveRaft, request, limits);
            return;
          } catch (error) {
            last = error;
            if (!isShoalError(error) || error.code === 'failed-precondition') throw error;
          } finally {
            other?.close();
          }
        }
        if (signal.aborted) throw last;
        await sleep(clock, RETRY_MS, signal);
      }
    },
  };
}
