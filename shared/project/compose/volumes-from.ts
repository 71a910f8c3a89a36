import type { Note } from './check.ts';
import type { MeaningOf } from './meaning.ts';
import { childOf, entriesOf, errorAt, isList, type Node, withEntries } from './node.ts';

/**
 * Adds the named volumes and binds that `volumes_from` refers to to the `volumes` of each service. A service's own
 * mount wins over an inherited one with the same target.
 */
export function withVolumesFrom(file: Node, meaningOf: MeaningOf, notes: Note[]): Node {
  const services = childOf(file, 'services');
  const known = new Map<string, readonly Node[]>();
  const volumesOf = (name: string, users: readonly string[]): readonly Node[] => {
    const found = known.get(name);
    if (found !== undefined) return found;
    const service = childOf(services, name);
    const inherited = itemsOf(childOf(service, 'volumes_from')).flatMap((entry, index) => {
      const path = `services.${name}.volumes_from[${index}]`;
      const note = (text: string) => notes.push({ place: entry.place, path, text });
      const refuse = (text: string) =>
        notes.push({ place: entry.place, path, text: `cannot be applied: ${text}`, refuses: true });
      const [source = '', mode] = String(entry.value).split(':');
      if (childOf(services, source) === undefined) {
        refuse('it names no service of this file. Replace it with the volumes, marked as external');
        return [];
      }
      if (users.includes(source)) throw errorAt(entry.place, `${path} forms a cycle`);
      const all = volumesOf(source, [...users, source]);
      const shared = all.filter((volume) => partsOf(volume).source !== '');
      if (shared.length === 0)
        refuse(`${source} has no named volume or bind. Give its shared directories named volumes`);
      else if (shared.length < all.length)
        note(`shares only the named volumes and binds of ${source}, not its anonymous volumes`);
      return mode === 'ro' ? shared.map(readOnly) : shared;
    });
    const own = itemsOf(childOf(service, 'volumes'));
    const byTarget = new Map(inherited.map((volume) => [partsOf(volume).target, volume]));
    for (const volume of own) byTarget.delete(partsOf(volume).target);
    const all = [...own, ...byTarget.values()];
    known.set(name, all);
    return all;
  };
  const changed = entriesOf(services).map(([name, service]): readonly [string, Node] => {
    const from = childOf(service, 'volumes_from');
    if (from === undefined || meaningOf(name) === 'swarm') return [name, service];
    const volumes = { value: volumesOf(name, [name]), place: from.place };
    return [name, withEntries(service, [...entriesOf(service), ['volumes', volumes]])];
  });
  if (services === undefined || changed.length === 0) return file;
  return withEntries(file, [...entriesOf(file), ['services', withEntries(services, changed)]]);
}

const itemsOf = (node: Node | undefined) => (node && isList(node.value) ? node.value : []);

/** Returns the source and the target of a `volumes` entry. The source of an anonymous volume is empty. */
export function partsOf(volume: Node): Readonly<{ source: string; target: string }> {
  const field = (key: string) => String(childOf(volume, key)?.value ?? '');
  if (typeof volume.value !== 'string') return { source: field('source'), target: field('target') };
  const [first = '', second] = volume.value.split(':');
  return second === undefined ? { source: '', target: first } : { source: first, target: second };
}

function readOnly(volume: Node): Node {
  const { value, place } = volume;
  if (typeof value !== 'string')
    return withEntries(volume, [...entriesOf(volume), ['read_only', { value: true, place }]]);
  const [source, target, options = ''] = value.split(':');
  const others = options.split(',').filter((option) => !['', 'ro', 'rw'].includes(option));
  return { value: `${source}:${target}:${['ro', ...others].join(',')}`, place };
}
