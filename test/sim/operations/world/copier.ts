// A model of the leader's calls for moving volumes and for replacing their content. A call takes time, and can arrive long after its caller has given up.

import type {
  VolumeCopier,
  VolumeFacts,
} from '../../../../manager/operations/local-volumes/copier.ts';
import type { VolumeReplacer } from '../../../../manager/operations/local-volumes/replace/replacer.ts';
import { sleep } from '../../../../shared/clock.ts';
import type { Environment, Machine } from './environment.ts';

const CALL_MS = 20;
const MAX_LATE_MS = 4000;
const VOLUME_BYTES = 100;

function callerIn(world: Environment) {
  return async function call<T>(name: string, signal: AbortSignal, effect: () => T, ms = CALL_MS) {
    signal.throwIfAborted();
    world.reached(`before ${name}`);
    try {
      await sleep(world.clock, ms, signal);
    } catch (error) {
      const late = () =>
        Promise.resolve()
          .then(effect)
          .catch(() => 'nobody receives the result');
      world.clock.after(world.random.between(0, MAX_LATE_MS), late);
      throw error;
    }
    const result = effect();
    world.reached(`after ${name}`);
    signal.throwIfAborted();
    if (world.fault(0.03)) throw new Error('the response was lost');
    return result;
  };
}

/** The measured size of every backup. */
const BACKUP_BYTES = 700 * 2 ** 20;

/** Content from a backup is always empty, because the model has no files. */
export function modelReplacer(world: Environment): VolumeReplacer {
  const call = callerIn(world);
  return {
    measure: (_backup, _onProgress, signal) => call('fill', signal, () => BACKUP_BYTES),
    fill: ({ nodeId, volume }, copyId, _onProgress, signal) =>
      call('fill', signal, () => {
        const { staged, volumes } = world.reach(nodeId).disk;
        if (volumes.get(volume)?.id !== copyId)
          staged.set(`${volume}/${copyId}`, { lastWrite: 0, isFinished: true });
        return [];
      }),
    carry: ({ nodeId, volume, spec, stagedId }, copyId, isFinal, signal) =>
      call(isFinal ? 'final pass' : 'first pass', signal, () => {
        const { disk } = world.reach(nodeId);
        // A node ends a pass when the leader's connection closes.
        if (signal.aborted) return;
        const id = spec ? stagedId : (world.store.byName('volume', volume)?.id ?? '');
        const content = world.replicated.claimed(id, nodeId);
        if (spec) content.lastWrite = disk.volumes.get(volume)?.lastWrite ?? 0;
        else disk.staged.set(`${volume}/${copyId}`, { ...content, isFinished: isFinal });
        disk.activate(volume, copyId);
      }),
    setAside: ({ nodeId, volume, setAside }, signal) =>
      call('set aside', signal, () => {
        const { volumes } = world.reach(nodeId).disk;
        const copy = volumes.get(volume);
        if (copy !== undefined && !volumes.has(setAside)) {
          volumes.set(setAside, copy);
          volumes.delete(volume);
        }
        return volumes.has(setAside) ? 'replaced' : 'was-empty';
      }),
    swap: ({ nodeId, volume }, copyId, signal) =>
      call('swap', signal, () => {
        const { disk, tasks } = world.reach(nodeId);
        if (disk.volumes.get(volume)?.id === copyId) return 'replaced';
        if (!disk.staged.has(`${volume}/${copyId}`)) return 'missing';
        if (tasks.usersOf(volume).length > 0)
          world.fail('data', `${volume} is swapped while in use`);
        disk.activate(volume, copyId);
        world.ledger.acknowledged.set(volume, 0);
        return 'replaced';
      }),
  };
}

export function modelCopier(world: Environment): VolumeCopier {
  const reach = (nodeId: string) => world.reach(nodeId);
  const call = callerIn(world);
  return {
    inspect: (nodeId, volume, signal) =>
      call('inspect', signal, () => factsOf(reach(nodeId), volume)),
    copy({ volume, fromNodeId, toNodeId, copyId, isFinal }, _onProgress, signal) {
      const lastWrite = world.host(fromNodeId).disk.volumes.get(volume)?.lastWrite ?? 0;
      const pass = () => {
        const [from, { disk }] = [reach(fromNodeId), reach(toNodeId)];
        if (disk.volumes.get(volume)?.id === copyId)
          throw new Error('the copy is already in place');
        if (disk.freeBytes < VOLUME_BYTES) throw new Error('no space left on device');
        // A node ends a pass when the leader's connection closes, so a canceled move leaves no staged copy.
        if (signal.aborted && !disk.staged.has(`${volume}/${copyId}`)) return;
        const staged = { lastWrite, isFinished: false };
        disk.staged.set(`${volume}/${copyId}`, staged);
        const users = from.tasks.usersOf(volume).map(({ id }) => id);
        if (!isFinal) {
          world.firstPasses.push({ volume, users });
          return;
        }
        if (users.length > 0) throw new Error('a container uses the volume');
        staged.lastWrite = from.disk.volumes.get(volume)?.lastWrite ?? 0;
        staged.isFinished = true;
      };
      if (isFinal) return call('final pass', signal, pass);
      const start = () => call('first pass', signal, pass, world.firstPassMs);
      return world.holdFirstPass()?.then(start) ?? start();
    },
    fetchImage: (nodeId, taskId, signal) =>
      call('fetch', signal, () => {
        const image = world.store.get('task', taskId)?.spec?.container?.image ?? '';
        if (!reach(nodeId).pull(image)) throw new Error(`No such image: ${image}`);
      }),
    activate: ({ nodeId, volume, copyId }, signal) =>
      call('activate', signal, () => reach(nodeId).disk.activate(volume, copyId)),
    retire: ({ nodeId, volume, copyId, movedTo }, signal) =>
      call('retire', signal, () => {
        const copy = reach(nodeId).disk.volumes.get(volume);
        if (copy && [copyId, ''].includes(copy.id)) copy.movedTo = movedTo;
      }),
    delete: (nodeId, volume, createdAtMs, signal) =>
      call('delete', signal, () => {
        const { disk, tasks } = reach(nodeId);
        const copy = disk.volumes.get(volume);
        if (copy === undefined || disk.serialOf(copy) !== createdAtMs) return;
        if (tasks.usersOf(volume).length > 0) throw new Error('a task uses the volume');
        disk.volumes.delete(volume);
      }),
    collect: (nodeId, volume, signal) =>
      call('collect', signal, () => {
        const { volumes } = reach(nodeId).disk;
        if (!volumes.get(volume)?.lastWrite) volumes.delete(volume);
      }),
    discard: ({ nodeId, volume, copyId }, signal) =>
      call('discard', signal, () => void reach(nodeId).disk.staged.delete(`${volume}/${copyId}`)),
  };
}

function factsOf({ disk, tasks }: Machine, volume: string): VolumeFacts {
  const copy = disk.volumes.get(volume);
  return {
    isPresent: copy !== undefined,
    isPlain: true,
    copyId: copy?.id ?? '',
    movedTo: copy?.movedTo ?? '',
    isEmpty: !copy?.lastWrite,
    isUnwritten: disk.isUnwritten(volume),
    usedBytes: copy === undefined ? 0 : VOLUME_BYTES,
    freeBytes: disk.freeBytes,
    runningContainers: tasks.usersOf(volume).map(({ id }) => ({ name: id, taskId: id })),
  };
}
