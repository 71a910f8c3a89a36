import { parseBackupName } from '../../../../../shared/backups/names.ts';
import { TarStructureCheck } from '../../../../../shared/backups/tar-structure.ts';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import type { ReplacedVolume } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { texts } from '../../../../../shared/json/codec.ts';
import { asString, jsonFields, parseJson } from '../../../../../shared/json/fields.ts';
import { VOLUME_REPLICATE_LABEL } from '../../../../../shared/labels/names.ts';
import { layoutChange } from '../../../../../shared/model/volume/derived-volumes.ts';
import { carryProblem } from '../../../../../shared/volumes/backup-stream.ts';
import {
  CARRY_PATHS,
  COPY_PATHS,
  type NodeCarry,
  nodeCarryJson,
  swapResultJson,
} from '../../../../../shared/volumes/copy-protocol.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../../../shared/volumes/node-report.ts';
import type { ReadView } from '../../../../store/types.ts';
import type { OpenBackupStore } from '../../../backups/backup-store.ts';
import { openBackup } from '../../../backups/io/open-backup.ts';
import { TransferError } from '../../transfer.ts';
import type { VolumeReplacer } from '../replacer.ts';

type Deps = Readonly<{
  store: ReadView;
  getFromNode: NodeGet;
  /** Sends the requests that have a body. It waits for `UNPACK_MS`. */
  sendToNode: NodeGet;
  openStore: OpenBackupStore;
}>;
type Query = Readonly<Record<string, string>>;
type Body = () => AsyncIterable<Uint8Array>;

const UNAVAILABLE = 503;
/** A few bytes of a backup can unpack to a huge file. The runner ends the call sooner if its node is lost. */
export const UNPACK_MS = 6 * 3_600_000;

/** Returns the replacer that reads backups from the schedule's target, and sends them to the nodes. */
export function openVolumeReplacer(deps: Deps): VolumeReplacer {
  const post = (
    target: ReplacedVolume,
    path: string,
    query: Query,
    signal: AbortSignal,
    body?: Body,
  ) => {
    const node = deps.store.get('node', target.nodeId);
    if (node === undefined) throw new ShoalError('not-found', `${target.nodeName} was removed`);
    const search = new URLSearchParams({ volume: target.volume, ...query });
    const send = body ? deps.sendToNode : deps.getFromNode;
    return send(locationOf(node), `${path}?${search}`, signal, 'POST', body);
  };
  const fill = async (target: ReplacedVolume, query: Query, signal: AbortSignal, body?: Body) => {
    const response = await post(target, COPY_PATHS.fill, query, signal, body);
    const text = await bodyOf(response);
    if (response.status === 200) return texts.decode(parseJson(text), '');
    const message = asString(jsonFields(text).message) || `status ${response.status}`;
    throw response.status === UNAVAILABLE ? new Error(message) : new TransferError(message);
  };
  const rename = async (
    target: ReplacedVolume,
    path: string,
    copyId: string,
    signal: AbortSignal,
  ) => {
    const response = await post(target, path, { copyId, setAside: target.setAside }, signal);
    await checkResponse(response);
    return swapResultJson.decode(parseJson(await bodyOf(response)), '');
  };
  return {
    async measure(backup, onProgress, signal) {
      const done = new AbortController();
      try {
        const { archive } = await openBackup(deps, backup, AbortSignal.any([signal, done.signal]));
        const check = new TarStructureCheck();
        let bytes = 0;
        for await (const chunk of archive) {
          check.add(chunk);
          bytes += chunk.length;
          onProgress(bytes);
        }
        check.end();
        return check.spaceBytes;
      } catch (cause) {
        signal.throwIfAborted();
        throw new TransferError(`cannot read ${backup}: ${messageOf(cause)}`, { cause });
      } finally {
        done.abort();
      }
    },

    async fill(target, copyId, onProgress, signal) {
      if (target.backup === '') return fill(target, { copyId, from: target.fromVolume }, signal);
      const done = new AbortController();
      let failure: TransferError | undefined;
      const unreadable = (cause: unknown) => {
        failure = new TransferError(`cannot read ${target.backup}: ${messageOf(cause)}`, { cause });
        return failure;
      };
      try {
        const within = AbortSignal.any([signal, done.signal]);
        const { labels, archive } = await openBackup(deps, target.backup, within).catch((error) => {
          throw unreadable(error);
        });
        const body = async function* () {
          let bytes = 0;
          const chunks = archive[Symbol.asyncIterator]();
          const read = () => chunks.next().catch((error) => Promise.reject(unreadable(error)));
          for (let next = await read(); !next.done; next = await read()) {
            bytes += next.value.length;
            onProgress(bytes);
            yield next.value;
          }
        };
        const into = target.spec ? { into: target.stagedId } : { labels: JSON.stringify(labels) };
        const layout = layoutChange(parseBackupName(target.backup)?.volume ?? '', target.volume);
        return await fill(target, { copyId, ...into, ...(layout && { layout }) }, signal, body);
      } catch (error) {
        // A damaged backup also breaks the connection to the node.
        throw failure ?? error;
      } finally {
        done.abort();
      }
    },

    async carry(target, copyId, isFinal, signal) {
      const carry = JSON.stringify(nodeCarryJson.encode(carryOf(deps.store, target, copyId)));
      const response = await post(
        target,
        CARRY_PATHS[isFinal ? 'finish' : 'copy'],
        { carry },
        signal,
      );
      await checkResponse(response);
      const problem = await carryProblem(response);
      if (problem !== undefined)
        throw new TransferError(`cannot copy volume ${target.volume}: ${problem}`);
    },

    setAside: (target, signal) => rename(target, COPY_PATHS.setAside, '', signal),
    swap: (target, copyId, signal) => rename(target, COPY_PATHS.swap, copyId, signal),
  };
}

function carryOf(view: ReadView, target: ReplacedVolume, id: string): NodeCarry {
  const { volume, fromVolume, spec, stagedId } = target;
  const present = view.byName('volume', volume);
  const { [VOLUME_REPLICATE_LABEL]: _, ...labels } = present?.spec?.labels ?? {};
  const sides = spec ? { toClusterId: stagedId } : { fromClusterId: present?.id };
  const names = { from: fromVolume || volume, to: volume, fromSubpath: '', toSubpath: '' };
  return { id, ...names, ...sides, fromTaskId: '', labels, setsAside: spec === undefined };
}
