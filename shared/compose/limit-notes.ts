import { ambiguousLinks } from './aliases.ts';
import { clearsEntrypoint } from './read-process.ts';
import { Entry, type Tree } from './reader.ts';

/** Returns warnings for values whose Compose meaning a service spec cannot express, by their path in the file. */
export function limitNotes(tree: Tree): Readonly<{ path: string; text: string }>[] {
  const services = new Entry(tree, '').at('services');
  if (!services.isGiven) return [];
  return [
    ...ambiguousLinks(services).map(({ path }) => ({
      path,
      text: 'has no effect in a cluster, because the alias also refers to another service: use the service name',
    })),
    ...services.entries
      .filter(([, service]) => clearsEntrypoint(service) && !service.at('command').isGiven)
      .map(([, service]) => ({
        path: service.at('entrypoint').path,
        text: "has no effect in a cluster without a command: set command to the image's command",
      })),
  ];
}
