import type { Meaning, MeaningOf } from './meaning.ts';
import { childOf, entriesOf, isList, isMapping, type Node, withEntries } from './node.ts';
import { partsOf } from './volumes-from.ts';

const PARTS = ['networks', 'volumes', 'secrets', 'configs'];

/**
 * Combines two readings of a project that used different variables, files or rules. The services that have `meaning`
 * come from `older`, together with the networks, volumes, secrets and configs that they use. Everything else comes
 * from `compose`.
 */
export function withOlderServices(
  compose: Node,
  older: Node,
  meaning: Meaning,
  meaningOf: MeaningOf,
): Node {
  const services = entriesOf(childOf(older, 'services')).filter(
    ([name]) => meaningOf(name) === meaning,
  );
  const overlaid = (part: string, entries: readonly (readonly [string, Node])[]) => {
    const base = childOf(compose, part);
    const node = base ?? childOf(older, part);
    if (node === undefined || entries.length === 0) return [];
    return [[part, withEntries(node, [...entriesOf(base), ...entries])] as const];
  };
  const objects = PARTS.flatMap((part) => {
    const used = new Set(services.flatMap(([, service]) => keysUsedBy(service, part)));
    return overlaid(
      part,
      entriesOf(childOf(older, part)).filter(([key]) => used.has(key)),
    );
  });
  return withEntries(compose, [
    ...entriesOf(compose),
    ...overlaid('services', services),
    ...objects,
  ]);
}

function keysUsedBy(service: Node, part: string): string[] {
  const value = childOf(service, part)?.value ?? null;
  if (isMapping(value)) return [...value.keys()];
  if (!isList(value)) return part === 'networks' ? ['default'] : [];
  return value.map((item) =>
    part === 'volumes' ? partsOf(item).source : String((childOf(item, 'source') ?? item).value),
  );
}
