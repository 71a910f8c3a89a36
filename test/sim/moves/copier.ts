// A model of the leader's calls to nodes. A call takes time, and can arrive long after its caller has given up.
import type { VolumeCopier } from '../../../manager/operations/local-volumes/copier.ts';
import { sleep } from '../../../shared/clock.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

const CALL_MS = 20;
const FIRST_PASS_MS = 600;
const MAX_LATE_MS = 4000;

export function modelCopier(world: World): VolumeCopier {
  const reach = (nodeId: string): Host => {
    const host = world.host(nodeId);
    if (!host.isReachable) throw new Error(`${nodeId} does not respond`);
    return host;
  };
  async function call<T>(
    name: string,
    signal: AbortSignal,
    effect: () => T,
    ms = CALL_MS,
  ): Promise<T> {
    signal.throwIfAborted();
    world.reached(`before ${name}`);
    try {
      await sleep(world.clock, ms, signal);
    } catch (error) {
      const late = () =>
        Promise.resolve()
          .then(effect)
          .catch(() => 'nobody receives the result');
      world.clock.after(Math.floor(world.random.next() * MAX_LATE_MS), late);
      throw error;
    }
    const result = effect();
    world.reached(`after ${name}`);
    signal.throwIfAborted();
    if (world.fault(0.03)) throw new Error('the response was lost');
    return result;
  }
  return {
    inspect: (nodeId, volume, signal) => call('inspect', signal, () => reach(nodeId).facts(volume)),
    copy({ volume, fromNodeId, toNodeId, copyId, isFinal }, _onProgress, signal) {
      const writesAtStart = world.host(fromNodeId).volumes.get(volume)?.writes ?? 0;
      const pass = () => {
        const [from, to] = [reach(fromNodeId), reach(toNodeId)];
        if (to.volumes.get(volume)?.id === copyId) throw new Error('the copy is already in place');
        const staged = { writes: writesAtStart, isFinished: false };
        to.staged.set(`${volume}/${copyId}`, staged);
        const users = from.usersOf(volume).map(({ id }) => id);
        if (!isFinal) {
          world.firstPasses.push({ volume, users });
          return;
        }
        if (users.length > 0) throw new Error('a container uses the volume');
        Object.assign(staged, { writes: from.volumes.get(volume)?.writes, isFinished: true });
      };
      return isFinal
        ? call('final pass', signal, pass)
        : call('first pass', signal, pass, FIRST_PASS_MS);
    },
    fetchImage: (nodeId, _taskId, signal) => call('fetch image', signal, () => void reach(nodeId)),
    activate: ({ nodeId, volume, copyId }, signal) =>
      call('activate', signal, () => reach(nodeId).activate(volume, copyId)),
    retire: ({ nodeId, volume, copyId, movedTo }, signal) =>
      call('retire', signal, () => {
        const copy = reach(nodeId).volumes.get(volume);
        if (copy && [copyId, ''].includes(copy.id)) copy.movedTo = movedTo;
      }),
    discard: ({ nodeId, volume, copyId }, signal) =>
      call('discard', signal, () => void reach(nodeId).staged.delete(`${volume}/${copyId}`)),
  };
}
