import type { Entry } from './reader.ts';

/** Parses a `links` entry, `SERVICE` or `SERVICE:ALIAS`. */
function linkOf(text: string): Readonly<{ target: string; alias: string }> {
  const [target = '', alias = target] = text.split(':');
  return { target, alias };
}

/**
 * Returns the DNS names that `docker compose` gives a service besides its key: its `container_name`, and the aliases
 * under which other services link to it. A DNS name applies to a whole network, so a link alias is omitted if it also
 * refers to another service.
 */
export function extraNames(name: string, services: Entry): string[] {
  const links = services.entries.flatMap(([, service]) =>
    service.at('links').isGiven ? service.at('links').texts.map(linkOf) : [],
  );
  const isUnique = (alias: string) =>
    !services.at(alias).isGiven &&
    links.every((link) => link.alias !== alias || link.target === name);
  const container = services.at(name).at('container_name');
  const names = [
    ...(container.isGiven ? [container.text] : []),
    ...links.filter(({ target, alias }) => target === name && isUnique(alias)).map((l) => l.alias),
  ];
  return [...new Set(names)].filter((each) => each !== name && each !== '');
}

/** Returns the `links` entries whose alias `extraNames` omits. */
export function ambiguousLinks(services: Entry): Entry[] {
  return services.entries
    .flatMap(([, service]) => (service.at('links').isGiven ? service.at('links').list : []))
    .filter((entry) => {
      const { target, alias } = linkOf(entry.text);
      return alias !== target && !extraNames(target, services).includes(alias);
    });
}
