import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { type LeaderDeps, runLeaderLoop } from '../../model/loop/loop.ts';
import { updateAction } from '../../store/tables.ts';
import type { Change } from '../../store/types.ts';
import { isLive, planMesh } from './plan.ts';

/** Runs the leader loop that writes `Node.mesh`. In a cluster without the mesh, it runs one round and then stays idle. */
export function runMesh(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  const { store } = deps;
  const isEnabled = () => store.cluster()?.spec?.mesh === true;
  const subnet = () => store.cluster()?.spec?.addressRanges?.ranges.mesh;
  const isRelevant = (change: Change) => {
    if (change.table === 'cluster') return change.object.spec?.mesh !== change.previous?.spec?.mesh;
    if (change.table !== 'node' || !(isEnabled() || change.object.mesh)) return false;
    const { action, object, previous } = change;
    return action !== 'update' || !sameValue(inputsOf(object), previous && inputsOf(previous));
  };
  return runLeaderLoop(
    deps,
    {
      name: 'mesh',
      start: () => undefined,
      onCommit: ({ changes }) => changes.some(isRelevant),
      decide: () => ({
        units: planMesh(isEnabled(), [...store.all('node')], subnet()).map((node) => [
          updateAction('node', node),
        ]),
      }),
      failed: () => undefined,
    },
    signal,
  );
}

function inputsOf(node: Node) {
  return [isLive(node), node.mesh, node.description?.mesh, node.description?.dataPathAddress];
}
