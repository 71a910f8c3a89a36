import { type Database, databaseOfDirectory, databaseOfImage } from './databases.ts';
import { databaseOfCommand, type Invocation } from './server-command.ts';

type Container = Partial<Invocation> &
  Readonly<{ image: string; mounts?: readonly Readonly<{ target: string; readOnly: boolean }>[] }>;

/**
 * Returns the database of a container. An image that is built from a database's has another name, so the container's command
 * and its writable mounts count too. A deployment adds a mount for each `VOLUME` that such an image inherits.
 */
export function databaseOf(container: Container): Database | undefined {
  const { image, command = [], args = [], mounts = [] } = container;
  return (
    databaseOfImage(image) ??
    databaseOfCommand({ image, command, args }) ??
    mounts.flatMap(({ target, readOnly }) =>
      readOnly ? [] : (databaseOfDirectory(target) ?? []),
    )[0]
  );
}
