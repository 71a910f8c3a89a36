import { CopyState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Observer } from '../world/environment.ts';
import type { World } from '../world/world.ts';

/** Checks after each commit that a node has one current copy of a name, a slot one binding, and a former copy a successor. */
export function recordRule(world: World): Observer {
  return {
    committed({ changes }) {
      const names = changes.flatMap(({ table, object }) =>
        table === 'location' && object.volume !== '' ? object.volume : [],
      );
      for (const name of new Set(names))
        for (const flaw of flawsOf(world, name)) world.fail('records', `${name} ${flaw}`);
    },
  };
}

function* flawsOf({ store }: World, name: string): Generator<string> {
  const copies = store.byKey('location', 'name', name);
  const current = copies.filter(({ state }) => state === CopyState.CURRENT);
  for (const nodeId of repeated(current.flatMap(({ nodeId }) => nodeId || [])))
    yield `has two current copies on ${nodeId}`;
  const slots = current.flatMap(({ bindings }) => bindings).filter(({ slot }) => slot > 0);
  for (const slot of repeated(slots.map((one) => `${one.service}.${one.slot}`)))
    yield `has two bindings of ${slot}`;
  for (const { id, state, succession, bindings, nodeId } of copies) {
    if (state === CopyState.CURRENT) continue;
    if (bindings.length > 0) yield `has bindings to the former copy ${id}`;
    if (state !== CopyState.UNCHECKED && state !== CopyState.LEFT) continue;
    if (!current.some((one) => one.id === succession?.currentId))
      yield `has no successor for the copy that was left on ${nodeId}`;
    if (current.some((one) => one.nodeId === nodeId)) yield `is both current and left on ${nodeId}`;
  }
}

function repeated(keys: readonly string[]): string[] {
  return keys.filter((key, index) => keys.indexOf(key) < index);
}
