import { BACKUP_CONTENT_TYPE } from '../../../shared/backups/wire.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { framedArchive } from '../../../shared/volumes/backup-stream.ts';
import { CARRY_PATHS, nodeCarryJson } from '../../../shared/volumes/copy-protocol.ts';
import type { VolumeCarrier } from '../../containers/volume/io/volume-carrier.ts';
import { type Call, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { withKeepAlive } from './keep-alive.ts';

/** Waits until a replicated volume that the leader has claimed for this node is mounted, and returns its directory. */
export type ClaimedPath = (volumeId: string, signal: AbortSignal) => Promise<string>;

type Deps = Readonly<{ carrier: VolumeCarrier; claimedPath: ClaimedPath; clock: Clock }>;

/** Returns the routes with which the leader carries data over to another volume of this node. */
export function volumeCarryRoutes({ carrier, claimedPath, clock }: Deps): Route[] {
  const mounted = async (call: Call) => {
    const carry = carryOf(call);
    const { fromClusterId, toClusterId } = carry;
    return {
      ...carry,
      ...(fromClusterId && { fromRoot: await claimedPath(fromClusterId, call.signal) }),
      ...(toClusterId && { to: await claimedPath(toClusterId, call.signal) }),
    };
  };
  const copy = (call: Call, isFinal: boolean) =>
    whileWorking(clock, call, async () =>
      carrier.copy(await mounted(call), { isFinal }, call.signal),
    );
  return [
    [
      `GET ${CARRY_PATHS.occupied}`,
      async (call) => json(await carrier.isOccupied(carryOf(call), call.signal)),
    ],
    [`POST ${CARRY_PATHS.copy}`, (call) => copy(call, false)],
    [`POST ${CARRY_PATHS.finish}`, (call) => copy(call, true)],
    [
      `POST ${CARRY_PATHS.discard}`,
      (call) => whileWorking(clock, call, () => carrier.discard(carryOf(call), call.signal)),
    ],
  ];
}

/**
 * Returns a stream of empty messages that ends when `work` has ended. If a retry cannot help, the last message has the
 * error. Any other error fails the stream.
 */
function whileWorking(clock: Clock, { signal }: Call, work: () => Promise<void>): Reply {
  async function* messages(): AsyncGenerator<Uint8Array> {
    yield new Uint8Array();
    try {
      await work();
    } catch (error) {
      if (signal.aborted || isShoalError(error, 'unavailable')) throw error;
      yield Buffer.from(messageOf(error) || 'the copy failed');
    }
  }
  const chunks = framedArchive(withKeepAlive(clock, messages()));
  return { kind: 'stream', status: 200, contentType: BACKUP_CONTENT_TYPE, chunks };
}

function carryOf({ query }: Call) {
  return nodeCarryJson.decode(parseJson(query.get('carry') ?? ''), '');
}
